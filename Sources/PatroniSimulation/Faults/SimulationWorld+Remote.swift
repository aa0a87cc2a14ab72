// The second site: a PostgreSQL server without an agent, from which a standby cluster replicates.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// The state of the second site, whose server starts as a primary. Before the simulated cluster can be demoted to a
/// standby of the second site, that server must first become a replica of the simulated cluster.
struct RemoteSite {
    static let name: MemberName = "remote"
    /// The `standby_cluster` section as written by `demote-cluster --host remote`.
    static let standbyClusterSection: JSONObject = ["host": .string(name.text), "port": 5432]
    /// The `standby_cluster` section as written by `demote-cluster --restore-command false`, which simulates a WAL
    /// archive that is always empty.
    static let archiveOnlySection: JSONObject = ["restore_command": "false"]

    enum SiteRole {
        case primary
        /// The second site's server replicates from the simulated cluster's primary and is about to take over as
        /// primary.
        case replicaAwaitingPromotion
    }

    var role = SiteRole.primary
}

extension SimulationWorld {
    /// The server of the second site, or nil if there is none.
    var remoteSiteServer: ServerID? { plan.hasRemoteSite ? ServerID(members.count) : nil }

    /// The `standby_cluster` section of the dynamic configuration, or nil if the cluster is independent.
    var standbyCluster: StandbyClusterSource? {
        (dcs.cluster.configuration?.values["standby_cluster"]?.object).flatMap { StandbyClusterSource($0) }
    }

    func remoteLinks(_ member: Int) -> [(NetworkNode, NetworkNode)] {
        plan.hasRemoteSite ? [(.member(member), .remoteSite), (.remoteSite, .member(member))] : []
    }

    func startRemote() {
        guard let remoteSiteServer else { return }
        try? postgresServers.createDatabase(on: remoteSiteServer, at: now)
        try? postgresServers.start(remoteSiteServer, as: .primary, takes: .zero, at: now)
        postgresServers.advance(to: now + .milliseconds(1))
    }

    // MARK: Site switchover

    /// Simulates `promote-cluster`, which is rejected if the cluster has no leader.
    func promoteCluster() {
        if dcs.cluster.leader != nil { patchConfiguration(["standby_cluster": nil]) }
    }

    /// Simulates `demote-cluster`. If `toRemote` is true, the second site's server is first re-created as a replica of
    /// this cluster, so that it can take over.
    func demoteCluster(toRemote: Bool) {
        guard standbyCluster == nil else { return }
        guard toRemote else { return patchConfiguration(["standby_cluster": .object(RemoteSite.archiveOnlySection)]) }
        guard let remoteSiteServer, remoteSite.role == .primary, let leader = primaryWithLeaderLock else { return }
        postgresServers.kill(remoteSiteServer, at: now)
        do throws(ModelFailure) {
            try postgresServers.removeData(on: remoteSiteServer, at: now)
            try postgresServers.beginBaseBackup(on: remoteSiteServer, at: now)
            try postgresServers.finishBaseBackup(on: remoteSiteServer, from: leader, at: now)
            try postgresServers.start(remoteSiteServer, as: .standby(of: leader), takes: .seconds(1), at: now)
        } catch { return trace.log(now, .operatorCommand, "the other site is not ready: \(error)") }
        remoteSite.role = .replicaAwaitingPromotion
        advanceSiteSwitchover()
    }

    /// The primary that holds the leader lock.
    private var primaryWithLeaderLock: ServerID? {
        postgresServers.advance(to: now)
        return dcs.cluster.leader.flatMap { postgresServers.server(named: $0.name) }.flatMap {
            postgresServers.acceptsWrites(on: $0) ? $0 : nil
        }
    }

    /// Runs the next step of the site switchover every 3 s. The second site is promoted once this cluster is demoted,
    /// or at the latest after `faultsEnd`.
    private func advanceSiteSwitchover() {
        schedule(after: .seconds(3)) {
            guard let remote = self.remoteSiteServer, self.remoteSite.role == .replicaAwaitingPromotion else { return }
            if self.now > self.startMoment + self.plan.faultsEnd { return self.promoteRemote(remote) }
            if let leader = self.primaryWithLeaderLock, self.standbyCluster == nil {
                self.postgresServers.follow(leader, on: remote, at: self.now)
                if self.isStreaming(remote) {
                    self.patchConfiguration(["standby_cluster": .object(RemoteSite.standbyClusterSection)])
                }
            } else if self.standbyCluster != nil, self.isClusterDemoted {
                return self.promoteRemote(remote)
            }
            self.advanceSiteSwitchover()
        }
    }

    private func isStreaming(_ server: ServerID) -> Bool {
        postgresServers.status(of: server).running?.isStreaming == true
    }

    /// The condition that `demote-cluster` waits for: the leader is in recovery, and no member is a primary.
    private var isClusterDemoted: Bool {
        guard let leader = dcs.cluster.leader.flatMap({ postgresServers.server(named: $0.name) }) else { return false }
        return postgresServers[leader].phase == .standby
            && !members.contains { postgresServers.acceptsWrites(on: ServerID($0.index)) }
    }

    private func promoteRemote(_ remote: ServerID) {
        remoteSite.role = .primary
        trace.addToHash(now, .operatorCommand, "remote leads")
        trace.log(now, .operatorCommand, "the other site is promoted")
        let claim = TimelineIDReservation(
            currentTimeline: postgresServers[remote].newestTimeline, in: nil, wasStandbyCluster: true)
        do throws(ModelFailure) {
            try postgresServers.promote(remote, to: claim.newTimeline, takes: .milliseconds(200), at: now)
        } catch {
            trace.log(now, .operatorCommand, "the other site can't be promoted: \(error)")
        }
    }
}
