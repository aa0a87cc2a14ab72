// `patroni care` and `patroni door`: what the units of the same names run.

import ArgumentParser
import PatroniPlatform

struct CareCommand: MachineCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni care",
        abstract: "Renew this machine's certificates and look after its etcd; patroni-care.service runs this.")

    func carryOut() async throws(MachineFailure) {
        try Host.requireRoot()
        let host = Host()
        var care = MaintenanceDaemon(host, try MachineRecord.require(host.layout))
        await care.run()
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
