// `patroni care` and `patroni door`: the entry points of the maintenance service and the join service.

import ArgumentParser
import PatroniPlatform

struct CareCommand: MachineCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni care",
        abstract: "Renew this machine's certificates and look after its etcd; patroni-care.service runs this.")

    func carryOut() async throws(MachineFailure) {
        try Host.requireRoot()
        let host = Host()
        let machine = try MachineRecord.require(host.layout)
        // The service exits if it detects that the node has been removed.
        await withTaskGroup { group in
            group.addTask {
                var care = MaintenanceDaemon(host, machine)
                await care.run()
            }
            if machine.runsEtcd { group.addTask { await NodeMembership(host: host, machine: machine).watch() } }
            await group.next()
            group.cancelAll()
        }
    }
}

struct DoorCommand: MachineCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni door",
        abstract: "Answer patroni join while a token is valid; patroni-door.service runs this.")

    func carryOut() async throws(MachineFailure) {
        try Host.requireRoot()
        let host = Host()
        let door = JoinServer(host) { isWitness, client throws(MachineFailure) in
            try await Invitation(from: host, isWitness: isWitness, client: client)
        }
        try await door.serve(at: try MachineRecord.require(host.layout).address) { ServiceManager()?.tell("READY=1") }
    }
}
