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
                If WAL replay is paused outside maintenance mode, the agent resumes it. PostgreSQL pauses replay \
                when a setting such as max_connections is higher on the primary. In that case the replica shuts down \
                when resumed, and the agent starts it with the higher value (HA-137).
                """
            ) { situation in situation.isPaused ? nil : .act(.resumeReplay, because: .resumingReplay) }
        ])
}
