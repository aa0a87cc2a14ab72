// The rule for a replica whose replay was paused by PostgreSQL and not by an operator.

import PatroniClusterModel

enum PausedReplayRules {
    static let table = RuleTable(
        "paused-replay", "A standby of PostgreSQL 14 or later receives but does not replay.",
        when: { situation in
            situation.runningServer?.standby?.isReplayPaused == true
                && situation.runningServer.map { $0.version >= 140_000 } ?? false
                && !situation.hasPerformed(.resumeReplay)
        },
        [
            Rule(
                "resume",
                "The primary's settings have grown beyond ours, and PostgreSQL waits; resumed it ends, and starts again with enough (HA-137)."
            ) { situation in situation.isPaused ? nil : .act(.resumeReplay, because: .resumingReplay) }
        ])
}
