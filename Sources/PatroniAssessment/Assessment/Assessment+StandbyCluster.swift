// The replication from the source of a standby cluster.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

extension Assessment {
    private var standbyLeader: Member? { settings.isStandbyCluster ? leader : nil }
    private var source: SourceReport? { standbyLeader.flatMap { health(of: $0.name)?.source } }
    private var standbyLeaderProblem: ReportedMemberProblem? {
        standbyLeader.flatMap { diagnosis(of: $0.name)?.problem }
    }

    /// The lag behind the source, and the delay that might explain it.
    var sourceSummary: [String] {
        guard let leader = standbyLeader, !leader.isUnreachable else { return [] }
        let delay = applyDelay(of: leader.name).map {
            "\(leader.name) delays its replay (recovery_min_apply_delay = \($0)). After an interruption, it receives WAL "
                + "again only when it has replayed its local WAL"
        }
        return [source?.summary ?? "The lag behind the source is not known yet", delay].compactMap(\.self)
    }

    /// A WAL receiver detects a lost connection only after `wal_receiver_timeout`.
    var sourceProblems: [ClusterProblem] {
        guard let source, outage == nil,
            source.state == .unreachable || source.state == .readOnly && source.endsWithShutdown
        else { return [] }
        let message =
            source.state == .unreachable
            ? "Could not query the source: \(source.errors.joined(separator: "; "))"
            : "The source's primary has shut down, and no host in standby_cluster.host is its leader"
        return [
            ClusterProblem(
                .checkFailed, on: standbyLeader?.name,
                message: message.withFullStop,
                advice: "Check the other site and the network connection to it.")
        ]
    }

    /// The headline if the standby leader needs a reinitialization, or is being reinitialized.
    var standbyLeaderRebuildHeadline: Headline? {
        guard let leader = standbyLeader else { return nil }
        if leader.overviewRow?.state == MemberState.creatingReplica.rawValue {
            let progress = leader.overviewRow?.rebuild.map { ["\($0)"] } ?? []
            return notReceiving(leader, "Wait until \(leader.name) has been reinitialized from the source.", progress)
        }
        guard let problem = standbyLeaderProblem,
            let (why, cure) = reinitAdvice(
                for: leader.name, in: problem.mostSpecificMessage, needsReinit: problem.specificMessageRequiresReinit)
        else { return nil }
        return notReceiving(leader, cure, [why])
    }

    var notReceivingHeadline: Headline? {
        guard let leader = standbyLeader, let status = status(of: leader.name) else { return nil }
        if source?.isPromotionLossless == true {
            return Headline(
                .bad, "Neither site accepts writes, because both are standby clusters. Standby leader: \(leader.name).",
                "This cluster has all WAL. Run \"patronictl promote-cluster\" at one of the two sites.")
        }
        guard status.replicationState == nil else { return nil }
        // PostgreSQL starts no WAL receiver while a commit is waiting for the delay.
        if applyDelay(of: leader.name) != nil, standbyLeaderProblem == nil, source?.lag != nil { return nil }
        let hosts = settings.standbyCluster?.hosts.map { " (\($0))" } ?? ""
        return notReceiving(
            leader, "Check the remote primary\(hosts), the network connection to it, and the replication credentials.",
            standbyLeaderProblem.map { [$0.mostSpecificMessage] } ?? source?.errors ?? [])
    }

    private func notReceiving(_ leader: Member, _ advice: String, _ details: [String]) -> Headline {
        Headline(
            .bad, "This standby cluster is not receiving WAL. Standby leader: \(leader.name).", advice, details: details
        )
    }
}
