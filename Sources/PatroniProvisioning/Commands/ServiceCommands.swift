// `patroni care` and `patroni door`: the entry points of the maintenance service and the join service.

import ArgumentParser
import PatroniPlatform

struct MaintenanceServiceCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni care",
        abstract: "Renew this machine's certificates and look after its etcd; patroni-care.service runs this.")

    func execute() async throws(NodeError) {
        try Host.requireRoot()
        let host = Host()
        let node = try NodeRecord.require(host.layout)
        // The service exits if it detects that the node has been removed.
        await withTaskGroup { group in
            group.addTask {
                var daemon = MaintenanceDaemon(host, node)
                await daemon.run()
            }
            if node.runsEtcd { group.addTask { await NodeMembership(host: host, node: node).watchUntilRemoved() } }
            await group.next()
            group.cancelAll()
        }
    }
}

struct JoinServiceCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni door",
        abstract: "Answer patroni join while a token is valid; patroni-door.service runs this.")

    func execute() async throws(NodeError) {
        try Host.requireRoot()
        let host = Host()
        let server = JoinServer(host) { isWitness, client throws(NodeError) in
            try await JoinBundle(from: host, isWitness: isWitness, client: client)
        }
        try await server.serve(at: try NodeRecord.require(host.layout).address) { SystemdNotifier()?.notify("READY=1") }
    }
}
