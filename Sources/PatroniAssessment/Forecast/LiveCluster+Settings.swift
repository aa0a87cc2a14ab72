// Predicts the state of a cluster under a different dynamic configuration.

import PatroniClusterModel
import PatroniHA

extension LiveCluster {
    /// Returns the cluster as it would be after all members have applied `settings`.
    package func with(_ settings: ClusterSettings) -> LiveCluster {
        var copy = self
        copy.settings = settings
        copy.minimumLeaderLockLifetime = settings.ttl * (minimumLeaderLockLifetime / self.settings.ttl)
        guard let leader else { return copy }
        if settings.isSynchronous || self.settings.isSynchronous { copy.cluster.sync = .none }
        copy.cluster.successors = .noSuccessors
        if settings.takeoverListKey == .successors,
            cluster.leaderMember?.fencingMechanisms?.hasPrefix("fencer") != false
        {
            let names = cluster.members.filter {
                $0.name != leader && $0.isEligibleForPromotion && reports[$0.name] != nil
            }.map(
                \.name)
            copy.cluster.successors = TakeoverList(
                of: leader, names, after: settings.effectiveSealedFailoverSilence, version: KeyVersion(0))
        }
        // Enable sealed failover only for patroni-swift members. They are recognized by the `guards` field in their
        // member key, which Python Patroni does not write.
        for index in cluster.members.indices
        where cluster.members[index].fencingMechanisms != nil
            && (settings.isSynchronous || settings.allowsAsyncSealedFailover)
        {
            copy.cluster.members[index].sealedFailoverStatus =
                cluster.members[index].sealedFailoverStatus ?? SealedFailoverStatus()
        }
        if !settings.isSynchronous { return copy }
        let standbys = copy.synchronousStandbys(of: leader)
        let isQuorum = settings.synchronousMode == .quorum
        let required = copy.synchronousReplicationInput(of: leader).requiredConfirmations(of: standbys)
        let spare = isQuorum ? max(0, standbys.count - required) : 0
        copy.cluster.sync = SyncState(leader: leader, quorum: spare, standbys: standbys, version: KeyVersion(0))
        return copy
    }

    /// Returns the log lines for the operations, such as a restart or a demotion, that members would start in their
    /// next HA cycles because of `settings`.
    package func predictedOperations(afterApplying settings: ClusterSettings) -> [String] {
        let usual = Set(jobsStartedInSimulation)
        var other = self
        other.settings = settings
        var lines = other.jobsStartedInSimulation.filter { !usual.contains($0) }.map {
            "\($0.member): \($0.reason.logLine(for: $0.member))"
        }
        if let leader, settings.isSynchronous {
            let standbys = with(settings).cluster.sync.standbys
            if standbys.isEmpty, settings.isSynchronousModeStrict {
                lines.append(
                    "all commits would block: synchronous_mode_strict is on and no replica can be a synchronous standby"
                )
            } else if !self.settings.isSynchronous {
                let names = standbys.isEmpty ? "none available" : standbys.map(\.text).joined(separator: ", ")
                lines.append("\(leader): synchronous replication would be enabled (synchronous standbys: \(names))")
            }
        }
        return lines
    }

    private var jobsStartedInSimulation: [WhatIfSimulation.StartedJob] {
        var rehearsal = WhatIfSimulation(self, .bestCase)
        _ = rehearsal.run(for: settings.loopWait * 3, until: { _ in false })
        return rehearsal.startedJobs
    }
}
