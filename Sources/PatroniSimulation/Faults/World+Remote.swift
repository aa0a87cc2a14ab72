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
        case successor
    }

    var role = SiteRole.primary
}

extension World {
    /// The server of the second site, or nil if there is none.
    var remote: ServerID? { plan.hasRemote ? ServerID(members.count) : nil }

    /// The `standby_cluster` section of the dynamic configuration, or nil if the cluster is independent.
    var standbyCluster: StandbyClusterSource? {
        (dcs.cluster.configuration?.values["standby_cluster"]?.object).flatMap { StandbyClusterSource($0) }
    }

    func remoteLinks(_ member: Int) -> [(NetworkNode, NetworkNode)] {
        plan.hasRemote ? [(.member(member), .remote), (.remote, .member(member))] : []
    }

    func startRemote() {
        guard let remote else { return }
        try? fleet.createDatabase(on: remote, at: now)
        try? fleet.start(remote, as: .primary, takes: .zero, at: now)
        fleet.advance(to: now + .milliseconds(1))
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
        guard let remote, site.role == .primary, let leader = leadingPrimary else { return }
        fleet.kill(remote, at: now)
        do throws(ModelFailure) {
            try fleet.removeData(on: remote, at: now)
            try fleet.beginCopy(on: remote, at: now)
            try fleet.finishCopy(on: remote, from: leader, at: now)
            try fleet.start(remote, as: .standby(of: leader), takes: .seconds(1), at: now)
        } catch { return trace.log(now, .operatorCommand, "the other site is not ready: \(error)") }
        site.role = .successor
        advanceSiteSwitchover()
    }

    /// The primary that holds the leader lock.
    private var leadingPrimary: ServerID? {
        fleet.advance(to: now)
        return dcs.cluster.leader.flatMap { fleet.server(named: $0.name) }.flatMap {
            fleet.acceptsWrites(on: $0) ? $0 : nil
        }
    }

    /// Advances the site switchover every few seconds, until the second site is promoted or the time is up.
    private func advanceSiteSwitchover() {
        after(.seconds(3)) {
            guard let remote = self.remote, self.site.role == .successor else { return }
            if self.now > self.startMoment + self.plan.faultsEnd { return self.promoteRemote(remote) }
            if let leader = self.leadingPrimary, self.standbyCluster == nil {
                self.fleet.follow(leader, on: remote, at: self.now)
                if self.isStreaming(remote) {
                    self.patchConfiguration(["standby_cluster": .object(RemoteSite.standbyClusterSection)])
                }
            } else if self.standbyCluster != nil, self.isDemoted {
                return self.promoteRemote(remote)
            }
            self.advanceSiteSwitchover()
        }
    }

    private func isStreaming(_ server: ServerID) -> Bool {
        fleet.status(of: server).running?.isStreaming == true
    }

    /// The condition that `demote-cluster` waits for: the leader is in recovery, and no member is a primary.
    private var isDemoted: Bool {
        guard let leader = dcs.cluster.leader.flatMap({ fleet.server(named: $0.name) }) else { return false }
        return fleet[leader].phase == .standby && !members.contains { fleet.acceptsWrites(on: ServerID($0.index)) }
    }

    private func promoteRemote(_ remote: ServerID) {
        site.role = .primary
        trace.record(now, .operatorCommand, "remote leads")
        trace.log(now, .operatorCommand, "the other site is promoted")
        let claim = TimelineClaim(currentTimeline: fleet[remote].newestTimeline, in: nil, wasStandbyCluster: true)
        do throws(ModelFailure) {
            try fleet.promote(remote, to: claim.newTimeline, takes: .milliseconds(200), at: now)
        } catch {
            trace.log(now, .operatorCommand, "the other site can't be promoted: \(error)")
        }
    }
}
