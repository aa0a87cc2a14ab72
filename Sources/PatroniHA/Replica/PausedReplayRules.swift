// The rule for a replica whose replay was paused by PostgreSQL and not by an operator.

import PatroniClusterModel

enum PausedReplayRules {
    static let table = RuleTable(
        "paused-replay",
        "WAL replay is paused on a replica that runs PostgreSQL 14 or later.",
        when: { situation in
            situation.runningServer?.standby?.isReplayPaused == true
                && situation.runningServer.map { $0.version >= 140_000 } ?? false
                && !situation.hasPerformed(.resumeReplay)
        },
        [
            Rule(
                "resume",
                """
                If PostgreSQL paused WAL replay because a setting such as max_connections is higher on the primary, \
                the agent resumes replay. The replica then shuts down, and the agent starts it with the higher value. \
                The agent does not resume replay in maintenance mode, or if an operator paused it (HA-137).
                """
            ) { situation in situation.isPaused ? nil : .act(.resumeReplay, because: .resumingReplay) }
        ])
}
