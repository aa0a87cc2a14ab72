// `patroni etcd`: commands for the etcd cluster that `init` and `join` have set up.

import ArgumentParser

struct EtcdCommand: MachineCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni etcd", abstract: "Manage the etcd cluster that patroni init has set up.")

    func carryOut() async throws(MachineFailure) {
        throw MachineFailure("no command specified\nHINT: Run \"patroni etcd --help\".")
    }
}
