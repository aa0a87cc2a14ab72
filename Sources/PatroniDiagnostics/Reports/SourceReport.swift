// A standby leader's comparison of its WAL with that of the cluster from which it replicates.

import PatroniClusterModel
import PatroniSupport

/// The body of `GET /source`.
package struct SourceReport: Sendable, Hashable, Codable {
    package enum State: String, Sendable, Hashable, Codable {
        /// A host is a primary.
        case writable
        /// A host is a standby leader, so its cluster does not promote any member.
        case demoted
        /// Only replicas have responded. A primary might be down, unreachable or unlisted.
        case readOnly = "read_only"
        case unreachable
        /// `standby_cluster` has no host.
        case archive
    }

    package var state: State
    /// The host that has determined the state.
    package var host: String?
    /// The end of the local WAL. A promotion replays all of it.
    package var received: LSN
    package var replayed: LSN
    /// The timeline of the local WAL.
    package var timeline: Int64?
    /// The source's WAL that this member lacks. It is nil if the source is unreachable or has another timeline history.
    package var lag: ByteCount? { lagBytes.map { ByteCount($0) } }
    package var lagBytes: Int64?
    /// Whether the local WAL ends with a primary's shutdown checkpoint.
    package var endsWithShutdown = false
    /// The source's time of the last replayed commit.
    package var lastCommitTime: String?
    /// The number of subscriptions that would start after a promotion. It is counted only for a writable source.
    package var subscriptions: Int?
    /// One message for each host that could not be queried.
    package var errors: [String] = []

    private enum CodingKeys: String, CodingKey {
        case state, host, timeline, received = "received_lsn", replayed = "replayed_lsn", lagBytes = "lag_bytes", errors
        case endsWithShutdown = "ends_with_shutdown", lastCommitTime = "last_commit_time", subscriptions
    }

    package init(_ state: State, received: LSN, replayed: LSN) {
        (self.state, self.received, self.replayed) = (state, received, replayed)
    }

    package init?(json: JSON?) {
        guard let report = try? json?.decoded(Self.self) else { return nil }
        self = report
    }

    package var json: JSON { (try? JSON(encoding: self)) ?? .null }

    /// Whether a promotion loses no commit. Equal LSNs alone do not prove that: the source might have crashed before its
    /// demotion, or might itself replicate from a running primary.
    package var isPromotionLossless: Bool { state == .demoted && lag == .zero && endsWithShutdown }

    /// The state of the source and the lag, in one sentence without a full stop.
    package var summary: String {
        let source = host.map { "The source \($0)" } ?? "The source"
        let distance =
            lag.map { "the lag behind it is \($0.humanReadable)" } ?? "its timeline does not contain the local WAL"
        return switch state {
        case .writable: "\(source) is accepting writes, and \(distance)"
        case .demoted: "\(source) is a standby leader, and \(distance)"
        case .readOnly: "\(source) is a replica, and \(distance)"
        case .unreachable: "The source is unreachable, so the lag is unknown"
        case .archive: "The source is only a WAL archive, so the lag is unknown"
        }
    }

    /// What a promotion might lose, in full sentences, or nil if it loses nothing.
    package var promotionRisk: String? {
        if isPromotionLossless { return nil }
        let consequence =
            switch state {
            case .writable: "After a promotion, both clusters accept writes (split-brain)."
            case .demoted where lag == .zero:
                "Its WAL does not end with a clean shutdown, so its last primary might have more commits."
            case .demoted: "A promotion loses the commits that have not arrived."
            case .readOnly:
                """
                No listed host has confirmed a demotion, so the source might have more commits or accept writes again. \
                Check that standby_cluster.host lists all of its members.
                """
            case .unreachable, .archive: "The source might have more commits or still accept writes."
            }
        let end =
            "This cluster has WAL up to \(received)\(endsWithShutdown ? ", where a primary shut down cleanly" : "")."
        let commit = lastCommitTime.map { " The last replayed commit is from \($0)." } ?? ""
        return "\(summary). \(consequence) \(end)\(commit)"
    }
}
