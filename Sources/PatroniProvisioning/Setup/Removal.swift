// `patroni remove`: runs on a surviving node and removes permanently lost nodes from etcd.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

struct Removal: Sendable {
    let host: Host
    let machine: MachineRecord
    let admin: EtcdAdmin
    /// The names or addresses of the nodes to remove.
    let names: [String]
    private var layout: Layout { host.layout }

    /// Returns the named members that are still in etcd. Throws if one of them is still running or is unknown.
    func find(in survey: EtcdSurvey) async throws(MachineFailure) -> [EtcdSurvey.Member] {
        var found: [EtcdSurvey.Member] = []
        for name in names {
            guard let member = survey.members.first(where: { $0.name == name || $0.address == name }) else {
                if (try? await admin.departed(try admin.voter(in: survey)))?.contains(name) == true { continue }
                throw MachineFailure("etcd has no member \(name), but \(survey.members.map(\.label).listed("and"))")
            }
            if let obstacle = survey.obstacle(toRemoving: member) { throw MachineFailure(obstacle) }
            // A learner is left over from an abandoned join. It has no vote and its node has no agent, so it may still
            // be running.
            if !member.isLearner { try await requireSilence(of: member.address, member.label) }
            found.append(member)
        }
        return found
    }

    func run(_ members: [EtcdSurvey.Member]) async throws(MachineFailure) {
        for member in members {
            let rest = try await admin.remove(member.address)
            host.say("\(member.label) is removed; etcd's voters are \(rest.voters.map(\.label).listed("and"))")
        }
    }

    /// Warns about nodes whose release does not enforce its own removal. Releases that do enforce it also publish a
    /// maintenance status.
    func warnOfEarlierReleases(_ nodes: [String], etcd url: String) async {
        let current = (try? await MaintenanceKeys(admin: admin, url: url).read(.status)) ?? [:]
        for node in nodes where current[node] == nil {
            host.say(
                "WARNING: \(node) might run an earlier release, which rejoins the cluster when it is switched on. Keep "
                    + "it off the network until you have run \"patroni leave --force\" on it.")
        }
    }

    // MARK: Loss of quorum

    /// Checks that all other voters are unreachable, because two that can still reach each other would continue as a
    /// second cluster.
    private func checkAlone(_ survey: EtcdSurvey?) async throws(MachineFailure) {
        let known = StoreFile(layout: layout).urls.compactMap(EtcdSurvey.host(of:))
        for address in survey?.members.map(\.address) ?? known where address != machine.address {
            let label = survey?.member(at: address)?.label ?? address
            try await requireSilence(of: address, label, advice: "patroni leave --force")
            if survey != nil, !names.contains(label), !names.contains(address) {
                throw MachineFailure("--force removes all other machines, so name \(label) as well, or bring it back")
            }
        }
        guard !OwnedFile.isEmpty(layout.etcdData) else {
            throw MachineFailure("this machine has none of etcd's data: run this on one that has")
        }
    }

    /// Continues the cluster with this node alone. The caller must have established that etcd has no quorum, or that
    /// this node is already its only member.
    func continueAlone(_ survey: EtcdSurvey?, acceptsDataLoss: Bool, skipsPrompt: Bool) async throws(MachineFailure) {
        try await checkAlone(survey)
        let recovery = QuorumRecovery(host: host, machine: machine, admin: admin)
        var state = try await recovery.inspect(voters: survey?.voters.count ?? .max)
        host.say(
            "etcd will continue with \(machine.name) as its only member, and the cluster with the data of that node.\n"
                + "WARNING: \(state.risk.warning(for: machine.name))\n"
                + "WARNING: Make sure that the other nodes are shut down and stay off, or they can cause split-brain.")
        guard acceptsDataLoss || !state.risk.requiresConsent else {
            throw MachineFailure(
                "committed transactions might be lost, so nothing was changed\nHINT: Restore another node if you can. "
                    + "To continue with the data of \(machine.name), add --accept-data-loss.")
        }
        try await host.confirm(unless: skipsPrompt)
        if survey?.hasMajority != true { try await recovery.restartEtcdAlone() }
        for name in names { try await admin.note(name, hasDeparted: true, layout.clientURL(machine.address)) }
        host.say("etcd is running with \(machine.name) as its only member")
        await warnOfEarlierReleases(names, etcd: layout.clientURL(machine.address))
        state = try await recovery.inspect(voters: 1)
        if let obstacle = recovery.promotionObstacle(state) {
            return host.say("WARNING: \(machine.name) is not promoted because \(obstacle), then repeat this command.")
        }
        try await recovery.requestPromotion(state)
        guard try await LocalMember(host).page("patroni") != nil else {
            return host.say(
                "WARNING: The agent is not responding. The cluster has no leader until the service patroni runs.")
        }
        host.say("waiting for \(machine.name) to become the leader")
        try await recovery.waitForPromotion(state)
        let isStrict = state.configuration.cluster.isSynchronous && state.configuration.cluster.isSynchronousModeStrict
        host.say(
            "\(machine.name) is the leader."
                + (isStrict ? " Commits block until a second node joins, because synchronous_mode_strict is on." : ""))
    }

    private func requireSilence(of address: String, _ label: String, advice: String = "patroni leave")
        async throws(MachineFailure)
    {
        for port in [layout.ports.etcdPeers, layout.ports.restAPI] where await Inspection.isTaken(port, at: address) {
            throw MachineFailure("\(label) is not gone, it answers on port \(port): run \(advice) there")
        }
    }
}
