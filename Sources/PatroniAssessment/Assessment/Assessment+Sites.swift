// Reports the conditions under which `synchronous_cross_site` does not have its intended effect.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

extension Cluster {
    /// Returns one problem for each way in which the cluster deviates, or could silently deviate, from
    /// `synchronous_cross_site` (NEXT-025, NEXT-046).
    func crossSiteProblems(_ settings: ClusterSettings) -> [ClusterProblem] {
        crossSiteWarnings(settings).map { ClusterProblem(.sitePolicy, message: $0.message, advice: $0.advice) }
    }

    private typealias Warning = (message: String, advice: String)

    private func crossSiteWarnings(_ settings: ClusterSettings) -> [Warning] {
        guard settings.crossSiteMode != .any, !settings.isStandbyCluster else { return [] }
        let setting = "synchronous_cross_site=\(settings.crossSiteMode.rawValue)"
        guard settings.isSynchronous else {
            return [
                ("\(setting) has no effect without synchronous replication.", "Set synchronous_mode to on or quorum.")
            ]
        }
        let possibleLeaders = members.filter { $0.isEligibleForPromotion || $0.name == leaderName }
        let warnings = possibleLeaders.compactMap { member -> Warning? in
            // Only patroni-swift publishes its fencing mechanisms. Its older releases publish no site.
            guard member.site == nil || member.fencingMechanisms == nil else { return nil }
            let cause = member.site == nil ? "reports no site" : "runs Patroni"
            let effect = member.name == leaderName ? "is not enforced" : "ends if it becomes the leader"
            let alternative = member.name == leaderName ? "" : ", or tag it nofailover"
            return (
                "\(member.name) \(cause), so \(setting) \(effect).",
                "Set \"site\" on \(member.name) and restart it with this release of the agent\(alternative)."
            )
        }
        let policy = CrossSitePolicy(settings.crossSiteMode, primarySite: leaderMember?.site)
        let remaining = members.filter {
            sync.commitsWait(for: $0.name, onLeader: leaderName) && !policy.allows($0.site)
        }
        .map { member -> Warning in
            (
                "\(setting) is not in effect yet, because \(member.name) is still a synchronous standby.",
                "Check the leader's log."
            )
        }
        return warnings + spellingWarnings + synchronousCommitWarnings(for: setting) + remaining
    }

    private var spellingWarnings: [Warning] {
        Dictionary(grouping: sites.map(\.text)) { $0.lowercased() }.values.filter { $0.count > 1 }
            .map { "Sites \($0.joinedAsList("and")) differ only in case, but count as separate sites." }.sorted()
            .map { ($0, "Correct \"site\".") }
    }

    private func synchronousCommitWarnings(for setting: String) -> [Warning] {
        let section = configuration?.values["postgresql"]
        guard
            let value = section?["parameters_primary"]?["synchronous_commit"]
                ?? section?["parameters"]?["synchronous_commit"],
            ["local", "off", "false", "no", "0"].contains((value.string ?? value.text()).lowercased())
        else { return [] }
        return [
            (
                "\(setting) does not protect commits, because they do not wait for a standby.",
                "Set synchronous_commit to on."
            )
        ]
    }
}

extension Assessment {
    /// The advice if commits block in strict mode because no eligible standby is streaming.
    var missingStandbyAdvice: String {
        let excluded = members.filter { !$0.isLeader && facts.cluster.member($0.name)?.tags.syncPriority == 0 }
        if !excluded.isEmpty, excluded.count == members.count - 1 {
            return """
                Every replica is tagged nosync. Remove the tag from one of them. To allow writes without a synchronous \
                standby, set synchronous_mode_strict to false.
                """
        }
        guard let site = facts.cluster.leaderMember?.site, [.remoteOnly, .localOnly].contains(settings.crossSiteMode)
        else {
            return """
                Bring a replica back online. To allow writes without a synchronous standby, set \
                synchronous_mode_strict to false.
                """
        }
        let isRemote = settings.crossSiteMode == .remoteOnly
        return """
            synchronous_cross_site requires a standby \(isRemote ? "outside" : "in") site \(site). Bring one back \
            online. To accept a standby in any site, set synchronous_cross_site to \
            \(isRemote ? "prefer_remote" : "prefer_local"). To allow writes without a standby, set \
            synchronous_mode_strict to false.
            """
    }

    /// Whether `setting` is a value of `synchronous_standby_names` that a leader keeps in strict mode while no eligible
    /// standby is streaming. Older builds keep the name of the last standby.
    func isKeptInStrictMode(_ setting: String) -> Bool {
        guard settings.isSynchronous, settings.isSynchronousModeStrict, let names = SynchronousNames(parsing: setting)
        else { return false }
        let slots = facts.cluster.members.map(\.name.slotName) + (facts.cluster.status.retainedSlots ?? [])
        return names.isPlaceholder
            || names.names.allSatisfy { facts.cluster.sync.hasStandby($0) || slots.contains($0.slotName) }
    }
}
