// `patroni leave`: takes this node out of its cluster and out of etcd. The PostgreSQL data is kept.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct Departure {
    let host: Host
    var machine: MachineRecord
    private var layout: Layout { host.layout }

    /// Whether the node has an agent configuration. A witness has none, and neither does a node early in its setup.
    private var hasAgent: Bool { FileReading.exists(layout.memberFile) }
    /// Whether other etcd members might list this node. A join that has no certificates yet cannot have changed etcd,
    /// and an unfinished init is the only member of its etcd.
    private var mayBeInEtcd: Bool {
        machine.runsEtcd && machine.plan?.next != .certificates && !(machine.role == .founder && !hasAgent)
    }

    /// Throws if the remaining nodes could not continue without this one. Nothing is changed.
    func check() async throws(MachineFailure) {
        guard machine.stage != .leaving else { return }
        if mayBeInEtcd {
            let survey = try await EtcdAdmin(host, machine).survey()
            guard let own = survey.member(at: machine.address) else { return }
            if let obstacle = survey.obstacle(toRemoving: own) { throw MachineFailure(obstacle) }
        }
        guard hasAgent else { return }
        let cluster = try await LocalMember(host).cluster()
        let others = cluster.members.filter { $0.name.text != machine.name && $0.isRunning }
        guard others.isEmpty else { return }
        throw MachineFailure(
            "no other database server of \(machine.scope) runs. Let one join or come back first; patroni leave --force "
                + "leaves all the same, and keeps PostgreSQL's data")
    }

    /// Leaves the cluster. If `alone` is true, there is no switchover and the node is not removed from etcd's
    /// membership.
    mutating func run(alone: Bool) async throws(MachineFailure) {
        if !alone { try await handOver() }
        try await host.services.switchOff(Services.care)
        try await host.services.switchOff(Services.door)
        try await host.services.switchOff(Services.agent)
        if !alone, machine.stage != .leaving, mayBeInEtcd {
            let rest = try await EtcdAdmin(host, machine).remove(machine.address)
            if let advice = EtcdSurvey.advice(voters: rest.voters.count) { host.say(advice) }
        }
        let data = (try? LocalMember(host))?.settings["postgresql"]?["data_dir"]?.string
            .flatMap { OwnedFile.isEmpty(FilePath($0)) ? nil : $0 }
        if let unfinished = machine.plan?.postgres("data_dir"), machine.role == .founder, machine.plan?.adopts == false
        {
            try await host.asPostgres.run(["rm", "-rf", "--", unfinished + ".unfinished"])
        }
        machine.stage = .leaving
        try machine.write(layout)
        try await host.services.switchOff(Services.etcd)
        if alone, FileReading.exists(layout.etcdData.appending("member/snap/db")) {
            try await EtcdSnapshots(host: host).copyOwn(before: "leave")
        }
        if hasAgent {
            try MachineFailure.catching {
                try DurableFile.move(layout.memberFile, to: layout.memberFile.appendingSuffix(".left"))
            }
        }
        try OwnedFile.remove(
            layout.etcdData, layout.etcdConfiguration, layout.storeFile, layout.certificates, layout.authorityKey,
            layout.tokens, FilePath(EtcdReport.path(scope: machine.scope)),
            FilePath(EtcdReport.metricsPath(scope: machine.scope)),
            NodeMembership(host: host, machine: machine).path, layout.record)
        host.say(
            "\(machine.name) has left \(machine.scope)." + (data.map { " PostgreSQL's data stay in \($0)." } ?? ""))
    }

    private func handOver() async throws(MachineFailure) {
        guard hasAgent, try await host.services.isRunning(Services.agent) else { return }
        let member = try LocalMember(host)
        guard let leader = try await member.cluster().leaderMember, leader.name.text == machine.name else { return }
        try await member.switchOver(from: leader)
        host.say("another member leads now")
    }
}
