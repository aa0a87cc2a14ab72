// `patroni leave` and `patroni remove`: take this node, or a permanently failed one, out of the cluster.

import ArgumentParser
import PatroniClusterModel
import PatroniSupport

struct LeaveCommand: MachineCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni leave", abstract: "Take this machine out of its cluster and out of etcd.",
        discussion: """
            A primary hands over first. It refuses where the other machines could not go on. PostgreSQL's data stay. It \
            also undoes an init or join that has not ended.
            """)

    @Flag(
        name: .customLong("force"),
        help: "Don't ask or tell the cluster: for its last machine, and for one that was removed already.")
    var force = false

    @Flag(name: [.customLong("yes"), .customShort("y")], help: "Don't ask the operator.")
    var yes = false

    func carryOut() async throws(MachineFailure) {
        try await Host.changing { host throws(MachineFailure) in
            guard let machine = try MachineRecord.read(host.layout) else {
                return host.say("This machine belongs to no cluster that patroni init has made: nothing to do.")
            }
            var departure = Departure(host: host, machine: machine)
            // A replacement might already use this node's name and address, so a removed node must not contact the
            // cluster.
            let isRemoved = await NodeMembership(host: host, machine: machine).isRemoved()
            if !force, !isRemoved { try await departure.check() }
            host.say(
                "\(machine.name) leaves \(machine.scope): its services stop, and its certificates and its copy of etcd "
                    + "are deleted."
                    + (force && !isRemoved ? " Other machines count on it until patroni remove is run there." : ""))
            try await host.confirm(unless: yes)
            try await departure.run(alone: force || isRemoved)
        }
    }
}

struct RemoveCommand: MachineCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni remove", abstract: "Take machines that are gone for good out of the cluster's etcd.",
        discussion: "Run it on a machine that is still there. Then a new one joins as any other.")

    @Argument(help: "Their names or addresses.")
    var machines: [String]

    @Flag(
        name: .customLong("force"),
        help: "Recover from loss of etcd quorum by making this node the only etcd member and the leader.")
    var force = false

    @Flag(
        name: .customLong("accept-data-loss"),
        help: "With --force, continue even if this node might lack committed transactions.")
    var acceptDataLoss = false

    @Flag(
        name: [.customLong("yes"), .customShort("y")],
        help: "Do not prompt for confirmation. This does not imply --accept-data-loss.")
    var yes = false

    func validate() throws {
        if acceptDataLoss, !force { throw ValidationError("--accept-data-loss requires --force") }
    }

    func carryOut() async throws(MachineFailure) {
        try await Host.changing { host throws(MachineFailure) in
            let machine = try MachineRecord.require(host.layout)
            guard machine.runsEtcd else {
                return host.say(
                    "Nothing to do: the store is not the cluster's own, and a dead member's key ends by itself.")
            }
            if machines.contains(machine.name) || machines.contains(machine.address) {
                throw MachineFailure("\(machine.name) is this machine: patroni leave takes it out")
            }
            try await NodeMembership(host: host, machine: machine).requireMember()
            let admin = try EtcdAdmin(host, machine)
            let removal = Removal(host: host, machine: machine, admin: admin, names: machines)
            let survey: EtcdSurvey?
            do throws(MachineFailure) { survey = try await admin.survey() } catch {
                guard force else {
                    throw MachineFailure(
                        "\(error)\nHINT: If all other nodes are permanently lost, use --force.")
                }
                survey = nil
            }
            // A forced removal that was interrupted, or that could not promote this node, is completed by repeating it.
            var isUnfinished = force && survey?.members.map(\.address) == [machine.address]
            if isUnfinished {
                isUnfinished = (try? await LocalMember(host).cluster())?.leaderName?.text != machine.name
            }
            guard let survey, survey.hasMajority || !force, !isUnfinished else {
                return try await removal.continueAlone(survey, acceptsDataLoss: acceptDataLoss, skipsPrompt: yes)
            }
            let members = try await removal.find(in: survey)
            if members.isEmpty { return host.say("Nothing to do: etcd has no such member any more.") }
            host.say(
                "\(members.map(\.label).listed("and")) will be removed from etcd, and can only come back by a new join."
            )
            await removal.warnOfEarlierReleases(
                members.filter { !$0.isLearner }.map(\.name), etcd: try admin.voter(in: survey))
            try await host.confirm(unless: yes)
            try await removal.run(members)
        }
    }
}
