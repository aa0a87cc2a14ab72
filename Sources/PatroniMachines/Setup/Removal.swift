// `patroni remove`: takes machines that are gone for good out of etcd, from one that is still there.

import PatroniCore

struct Removal: Sendable {
    let host: Host
    let machine: MachineRecord
    let admin: EtcdAdmin
    /// Names or addresses.
    let names: [String]
    private var layout: Layout { host.layout }

    /// The members that are meant and still there. Throws if one of them lives, or is unknown.
    func find(in survey: EtcdSurvey) async throws(MachineFailure) -> [EtcdSurvey.Member] {
        var found: [EtcdSurvey.Member] = []
        for name in names {
            guard let member = survey.members.first(where: { $0.name == name || $0.address == name }) else {
                if (try? await admin.departed(try admin.voter(in: survey)))?.contains(name) == true { continue }
                throw MachineFailure("etcd has no member \(name), but \(survey.members.map(\.label).listed("and"))")
            }
            if let obstacle = survey.obstacle(toRemoving: member) { throw MachineFailure(obstacle) }
            // A learner is what an abandoned join has left: it has no vote, and its machine no agent.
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

    // MARK: without a majority

    /// All other voters have to be silent: two of them that still reach each other would go on as a second cluster.
    func checkAlone(_ survey: EtcdSurvey?) async throws(MachineFailure) {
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

    /// etcd starts once as the only member of its cluster, with all that it has stored.
    func goOnAlone() async throws(MachineFailure) {
        try await host.services.stop(Services.etcd)
        try await EtcdSnapshots(host: host).copyOwn(before: "forced-removal")
        try OwnedFile.folder(layout.etcdRuntime, for: .owner)
        try OwnedFile.write(layout.etcdOnce, "ETCD_FORCE_NEW_CLUSTER=true\n", for: .owner)
        defer { try? OwnedFile.remove(layout.etcdOnce) }
        try await host.services.restart(Services.etcd)
        let survey = try await admin.promote(machine.address)
        for name in names { try await admin.note(name, hasDeparted: true, try admin.voter(in: survey)) }
        host.say("etcd goes on with \(machine.name) alone; a leader is elected within a minute")
    }

    private func requireSilence(of address: String, _ label: String, advice: String = "patroni leave")
        async throws(MachineFailure)
    {
        for port in [layout.ports.etcdPeers, layout.ports.restAPI] where await Inspection.isTaken(port, at: address) {
            throw MachineFailure("\(label) is not gone, it answers on port \(port): run \(advice) there")
        }
    }
}
