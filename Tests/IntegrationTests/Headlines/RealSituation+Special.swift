// Situations of a standby cluster, and of members that run Patroni, which has neither a page nor a trial of writes.

import Testing

extension RealSituation {
    /// What ``IntegrationTests/EdgeHeadlines`` plays on clusters of their own.
    static let special = standbyClusters + [forsakenStandbyCluster] + patroni

    private static let unknownLag = "The lag behind the source is not known yet"

    /// One after the other, on a cluster whose primary is elsewhere.
    static let standbyClusters: [RealSituation] = [
        RealSituation("Standby clusters", "Healthy standby cluster", [unknownLag: "is accepting writes, and the lag"]) {
            _ in
        },
        RealSituation(
            "Standby clusters", "DCS outage in the standby cluster",
            ["etcd: connection refused": "…", unknownLag: "…"]
        ) {
            stage in
            try await stage.cutOff(stage.leader, stage.pg2, stage.pg3)
        },
    ]

    /// Played when the primary elsewhere has died.
    static let forsakenStandbyCluster = RealSituation(
        "Standby clusters", "The standby leader is not receiving WAL and reports the cause",
        [unknownLag: "The source is unreachable"]
    ) { _ in }

    static let patroni: [RealSituation] = [
        RealSituation(
            "Writes available", "The leader runs Patroni, which has no write probe",
            ["pg1 reported": "pg1, pg2 and pg3 reported"], views: [.top, .ready]
        ) { _ in },
        // Its key may have expired by then.
        RealSituation(
            "No leader", "The remaining members are tagged nofailover", ["pg1 is not responding": "pg1 …"],
            views: [.top, .ready]
        ) { stage in
            try await stage.configure("tags: {nofailover: true}", stage.pg2, stage.pg3)
            try await stage.leader.killNode()
        },
        RealSituation(
            "Writes blocked or rejected",
            "Strict synchronous mode without a standby, and the leader has no write probe", views: [.top, .ready]
        ) { stage in
            try await stage.change(#"{"synchronous_mode": "quorum", "synchronous_mode_strict": true}"#)
            for member in [stage.pg2, stage.pg3] { try await member.killNode() }
        },
    ]
}
