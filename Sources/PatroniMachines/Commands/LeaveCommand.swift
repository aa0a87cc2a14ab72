// `patroni leave` and `patroni remove`: a machine goes, by its own will or because it has died.

import ArgumentParser
import PatroniCore

struct LeaveCommand: MachineCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni leave", abstract: "Take this machine out of its cluster and out of etcd.",
        discussion: """
            A primary hands over first. It refuses where the other machines could not go on. PostgreSQL's data stay. It \
            also undoes an init or join that has not ended.
            """)

    @Flag(help: "Don't ask or tell the cluster: for its last machine, and for one that was removed already.")
    var force = false

    @Flag(name: .shortAndLong, help: "Don't ask the operator.")
    var yes = false

    func carryOut() async throws(MachineFailure) {
        try await Host.changing { host throws(MachineFailure) in
            guard let machine = try MachineRecord.read(host.layout) else {
                return host.say("This machine belongs to no cluster that patroni init has made: nothing to do.")
            }
            var departure = Departure(host: host, machine: machine)
            if !force { try await departure.check() }
            host.say(
                "\(machine.name) leaves \(machine.scope): its services stop, and its certificates and its copy of etcd "
                    + "are deleted." + (force ? " Other machines count on it until patroni remove is run there." : ""))
            try await host.confirm(unless: yes)
            try await departure.run(alone: force)
        }
    }
}

struct RemoveCommand: MachineCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni remove", abstract: "Take machines that are gone for good out of the cluster's etcd.",
        discussion: "Run it on a machine that is still there. Then a new one joins as any other.")

    @Argument(help: "Their names or addresses.")
    var machines: [String]

    @Flag(help: "Where etcd has lost its majority: go on with this machine alone.")
    var force = false

    @Flag(name: .shortAndLong, help: "Don't ask.")
    var yes = false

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
            let admin = try EtcdAdmin(host, machine)
            let removal = Removal(host: host, machine: machine, admin: admin, names: machines)
            let survey: EtcdSurvey?
            do throws(MachineFailure) { survey = try await admin.survey() } catch {
                guard force else {
                    throw MachineFailure(
                        "\(error). If all other machines are gone for good, --force goes on without them")
                }
                survey = nil
            }
            guard let survey, survey.hasMajority || !force else {
                try await removal.checkAlone(survey)
                host.say(
                    "etcd will go on with \(machine.name) alone. The other machines must never start again as they are: "
                        + "they could elect a second primary.")
                try await host.confirm(unless: yes)
                return try await removal.goOnAlone()
            }
            let members = try await removal.find(in: survey)
            if members.isEmpty { return host.say("Nothing to do: etcd has no such member any more.") }
            host.say(
                "\(members.map(\.label).listed("and")) will be removed from etcd, and can only come back by a new join."
            )
            try await host.confirm(unless: yes)
            try await removal.run(members)
        }
    }
}
