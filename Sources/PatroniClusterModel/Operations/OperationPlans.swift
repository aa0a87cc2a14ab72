// The keys `restore` and `upgrade`, and their correction after the DCS has lost changes.

/// The plans of the two operations that replace the cluster's data.
package struct OperationPlans: Sendable, Hashable {
    package struct Versions: Sendable, Hashable, Codable {
        package var restore: KeyVersion?
        package var upgrade: KeyVersion?

        private enum CodingKeys: String, CodingKey { case restore, upgrade }

        package init(restore: KeyVersion? = nil, upgrade: KeyVersion? = nil) {
            (self.restore, self.upgrade) = (restore, upgrade)
        }
    }

    package var restore: ClusterRestore?
    package var upgrade: MajorUpgrade?
    package var versions = Versions()

    package init() {}

    package init(_ cluster: Cluster) {
        (restore, upgrade, versions) = (cluster.restore, cluster.upgrade, cluster.planVersions ?? Versions())
    }

    /// Returns the plans that apply to `restored`, a DCS that has lost changes since these plans were read.
    ///
    /// A commit from either source stays in effect. A plan that has not committed is cancelled, because an operator
    /// might have aborted it since the backup. The result has the versions of `restored`.
    package func reconciled(with restored: Cluster) -> OperationPlans {
        var plans = OperationPlans(restored)
        if let restore, restore.commitProgress > plans.restore?.commitProgress ?? (0, 0) { plans.restore = restore }
        if let upgrade, upgrade.supersedesPlan(in: restored) { plans.upgrade = upgrade }
        if plans.restore?.isUncommitted == true { plans.restore?.step = .cancelled }
        if plans.upgrade?.isUncommitted == true { plans.upgrade?.step = .cancelled }
        return plans
    }

    package func hasReplaced(_ control: ControlData) -> Bool {
        restore?.hasReplaced(control) == true
            || upgrade?.allIdentifiers.dropLast().contains(control.systemIdentifier) == true
    }

    /// Returns `cluster` with these plans in place of the keys that still have ``versions``.
    package func applied(to cluster: Cluster) -> Cluster {
        let stored = OperationPlans(cluster)
        var cluster = cluster
        if stored.versions.restore == versions.restore { cluster.restore = restore }
        if stored.versions.upgrade == versions.upgrade { cluster.upgrade = upgrade }
        return cluster
    }
}

extension Cluster {
    /// The name of the key `restore` or `upgrade` if it exists but does not contain a valid plan.
    package var unreadablePlanKey: String? {
        if planVersions?.restore != nil, restore == nil { return ClusterKey.restore }
        return planVersions?.upgrade != nil && upgrade == nil ? ClusterKey.upgrade : nil
    }

    /// Why no cluster operation is allowed to start, if a plan is unreadable.
    package var unreadablePlanMessage: String? {
        unreadablePlanKey.map { "the DCS key \"\($0)\" does not contain a valid plan" }
    }
}

extension ClusterRestore {
    /// Orders plans by their last commit, and then by the progress after that commit.
    fileprivate var commitProgress: (timeline: UInt32, stage: Int) {
        guard let last = switches.last else { return (0, 0) }
        return (last.timeline.rawValue, step == .activate ? 0 : step == .replicas ? 1 : 2)
    }
}

extension MajorUpgrade {
    /// Whether this or an earlier upgrade has committed, and `cluster` does not show that yet or shows an earlier step.
    fileprivate func supersedesPlan(in cluster: Cluster) -> Bool {
        if let identifier = cluster.systemIdentifier, allIdentifiers.dropLast().contains(identifier) { return true }
        guard isCommitted else { return false }
        guard let stored = cluster.upgrade, stored.newSystemIdentifier == newSystemIdentifier else {
            // A write of `initialize` that was sent before the DCS was restored can arrive after it. A later plan
            // has this commit in its lineage.
            let isKnown = newSystemIdentifier.map { cluster.upgrade?.allIdentifiers.contains($0) == true } ?? false
            return cluster.systemIdentifier == nil || cluster.systemIdentifier == newSystemIdentifier && !isKnown
        }
        return stored.step != .done && step != .activateNewDatabase
    }
}
