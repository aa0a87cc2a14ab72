// Rows of docs/dev/status-messages.md into which no test brings real servers, and why not.

extension RealSituation {
    struct Missing: Sendable {
        var section: String
        var row: String
        var why: String
    }

    private static func missing(_ section: String, _ rows: KeyValuePairs<String, String>) -> [Missing] {
        rows.map { Missing(section: section, row: $0.key, why: $0.value) }
    }

    static let notMade: [Missing] =
        missing(
            "Writes blocked or rejected",
            [
                "PostgreSQL is in crash recovery after a backend crash":
                    "an idle server is back within milliseconds, before a client can ask",
                "The disk is full": "needs a file system of its own, and so root",
                "PostgreSQL's files in /dev/shm were removed": "needs a private /dev/shm",
                "The agent's database does not exist": "the shared cluster uses the database postgres",
            ])
        + missing(
            "Leader failures",
            [
                "PostgreSQL fails to start with an error":
                    "the leader gives its key up then, and another member leads",
                "The agent is retrying a failed start": "as above",
                "A replica was promoted manually in maintenance mode": "ProblemsOfARealCluster covers it",
                "PostgreSQL is stopped in maintenance mode": "the leader gives its key up then: No member leads",
                "The dashboard has just been opened": "over before the page's first event",
                "The primary is shutting down (an earlier, unrelated failure is not shown)":
                    "an idle server stops within a second",
            ])
        + missing(
            "No leader",
            [
                "The primary cannot reach the DCS in maintenance mode": "needs a partition of one member",
                "An election is in progress after a leader failure": "over within a second when all is well",
                "One replica is up to date, and the other is lagging": "as above",
                "Each replica reports that only the other replica is eligible":
                    "needs members whose views of each other are old",
                "PostgreSQL fails to start on all members, cause unknown":
                    "members that answer tell the reason, as in the next row",
            ])
        + missing(
            "DCS or agents unreachable",
            [
                "DCS outage, and the leader has just stepped down":
                    "the same words as for a store that has been gone for longer",
                "The DCS and all agents are unreachable":
                    "only a patronictl top that was open before knows all members",
            ])
        + missing(
            "Replica problems",
            [
                "A replica fails to start, cause unknown":
                    "the agent names the place where PostgreSQL wrote the reason",
                "The former primary has not restarted yet after a switchover": "over within a second",
                "The primary has removed WAL that a replica needs":
                    "needs a limit for slots: WhenReplicasCantStream has a cluster of its own for it",
                "A former primary has diverged, and pg_rewind cannot be used":
                    "needs two timelines of one number; EdgeLosses has a former leader without pg_rewind",
                "A replica is in archive recovery": "only while an archive has what the leader has removed",
                "A replica is tagged nostream and uses only the WAL archive": "as above",
                "A replica is on an old timeline": "over with the next turn of its agent",
                "A replica's volume is full": "needs a file system of its own",
                "A base backup fails on a corrupt page": "would damage the shared cluster",
                "A delayed replica has not replayed the last switchover yet": "the shared cluster would not recover",
            ])
        + missing("Writes available", ["The leader's volume is full": "needs a file system of its own"])
        + missing(
            "Standby clusters",
            ["The standby leader is not receiving WAL, cause unknown": "the leader knows why after its next turn"])
}
