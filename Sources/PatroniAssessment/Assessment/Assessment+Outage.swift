// Causes of an outage that the members' election reports do not show: split-brain, a synchronous standby that is down,
// missing data and a full volume.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

extension Assessment {
    static let noPromotableMemberAdvice = "No member can be promoted. Fix one of these problems:"

    var splitBrainHeadline: Headline? {
        let primaries = members.filter { facts.responses[$0.name]?.acceptsWrites == true }.map(\.name.text)
        guard primaries.count > 1 else { return nil }
        return Headline(
            .bad, "Split-brain. \(primaries.joinedAsList("and")) accept writes.",
            """
            Stop the clients' writes to all but one. The agents demote each primary without the leader lock\
            \(settings.isPaused ? " when maintenance mode ends" : ""), which discards its new commits, so save those first.
            """, details: leader.map { ["\($0.name) holds the leader lock."] } ?? []
        ).presenting([maintenanceModeProblem])
    }

    var noDataHeadline: Headline {
        let leftovers = """
            Kubernetes still has the objects of an earlier installation: \(facts.scope)-config, \(facts.scope)-sync and \
            the leader lock (ConfigMaps, Endpoints or a Lease). "helm uninstall" does not delete them.
            """
        return Headline(
            .bad, "Writes unavailable. The cluster exists in the DCS, but no member has any data.",
            """
            Restore a backup. To create a new, empty cluster instead, run \"patronictl remove \(facts.scope)\" \
            and restart the agents.
            """, details: facts.cluster.members.contains { $0.pod != nil } ? [leftovers] : [])
    }

    /// The standbys in `/sync` that have no member key or whose agent is not responding.
    var unavailableSynchronousStandbys: [MemberName] {
        guard settings.isSynchronous else { return [] }
        return facts.cluster.sync.standbys.filter { standby in
            guard let member = members.first(where: { $0.name.matches(standby) }) else { return standby.text != "*" }
            return member.isUnreachable
        }
    }

    /// One line with advice for each unavailable synchronous standby.
    var unavailableSynchronousStandbyDetails: [String] {
        unavailableSynchronousStandbys.map { name -> String in
            let hasKey = facts.cluster.members.contains { $0.name.matches(name) }
            let state = hasKey ? "is not responding" : "is missing from the DCS"
            // With a quorum above zero, no single standby is guaranteed to have every commit.
            let advice =
                facts.cluster.sync.quorum > 0
                ? "\(platform.startAgent(of: name)), because it might have commits that the other members lack."
                : "\(platform.startAgent(of: name)) to restore the cluster without data loss."
            let isRemovedPod = !hasKey && facts.cluster.members.contains { $0.pod != nil }
            let scaling = isRemovedPod ? " If the cluster was scaled down, scale it up again." : ""
            return "The synchronous standby \(name) \(state). \(advice)\(scaling)"
        }
    }

    var fullVolumeProblems: [ClusterProblem] { members.compactMap { fullVolumeProblem(of: $0.name) } }
}
