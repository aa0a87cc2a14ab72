// Rows of docs/headlines.md into which no test brings real servers, and why not.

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
            "Writes don't get through",
            [
                "a session has crashed, and PostgreSQL recovers":
                    "an idle server is back within milliseconds, before a client can ask",
                "the disk is full": "needs a file system of its own, and so root",
                "the server's files in /dev/shm were removed": "needs a private /dev/shm",
                "the agent's database does not exist": "the shared cluster uses the database postgres",
            ])
        + missing(
            "The leader is in trouble",
            [
                "PostgreSQL can't start, and has said why":
                    "the leader gives its key up then, and another member leads",
                "the same, while the agent tries it once more": "as above",
                "PostgreSQL has stopped in maintenance mode": "the leader gives its key up then: No member leads",
                "the page was opened a moment ago": "over before the page's first event",
                "the leader is stopped, and long ago a task failed there": "an idle server stops within a second",
            ])
        + missing(
            "No member leads",
            [
                "maintenance mode, and the primary cannot reach the DCS": "needs a partition of one member",
                "the leader has died; an election is under way": "over within a second when all is well",
                "one replica has data to offer, one is far behind": "as above",
                "each replica takes the other for fit, and knows that it is not itself":
                    "needs members whose views of each other are old",
                "PostgreSQL starts nowhere": "members that answer tell the reason, as in the next row",
            ])
        + missing(
            "The store or the agents are gone",
            [
                "the store is gone, and the leader has given up a moment ago":
                    "the same words as for a store that has been gone for longer",
                "neither the store nor an agent answers":
                    "only a patronictl top that was open before knows all members",
            ])
        + missing(
            "Replicas",
            [
                "a replica can't start, and has not said why":
                    "the agent names the place where PostgreSQL wrote the reason",
                "the former leader is not started again yet after a switchover": "over within a second",
                "the leader has removed WAL that a replica needs":
                    "needs a limit for slots: WhenReplicasCantStream has a cluster of its own for it",
                "a former leader's history went another way, and pg_rewind can't help":
                    "needs two timelines of one number; EdgeLosses has a former leader without pg_rewind",
                "a replica reads from the archive": "only while an archive has what the leader has removed",
                "a replica has the tag nostream, and so reads from the archive only": "as above",
                "a replica is on an old timeline": "over with the next turn of its agent",
                "a replica's volume is full": "needs a file system of its own",
                "a base backup fails on a damaged page": "would damage the shared cluster",
                "a delayed replica has not replayed the last switchover yet": "the shared cluster would not recover",
            ])
        + missing("Writes work", ["the leader's volume is full": "needs a file system of its own"])
        + missing("Standby clusters", ["it receives nothing": "the leader knows why after its next turn"])
}
