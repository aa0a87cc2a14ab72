// The environment in which a command runs: the node's files, tools and services, and the operator's terminal.

import Glibc
import PatroniPlatform
import SystemPackage

struct Host: Sendable {
    var layout = Layout()
    var tools = Tools()
    var time: any TimeSource = SystemTime()
    var say: @Sendable (String) -> Void = { Output.write($0 + "\n", to: STDOUT_FILENO) }

    var services: Services { Services(tools: tools) }
    var asPostgres: Tools { tools.running(as: layout.postgres) }

    /// Runs a command that modifies the node. It requires root and holds the node's lock.
    static func changing(_ body: (Host) async throws(MachineFailure) -> Void) async throws(MachineFailure) {
        try requireRoot()
        let (lock, tools) = try await MachineLock.take(Layout())
        defer { lock.release() }
        try await body(Host(tools: tools))
    }

    static func requireRoot() throws(MachineFailure) {
        guard Machine.isSuperuser else { throw MachineFailure("this manages services and keys: run it as root") }
    }

    /// Prompts for confirmation, and throws unless the operator agrees.
    func confirm(unless isAgreed: Bool) async throws(MachineFailure) {
        if isAgreed { return }
        Output.write("Go on? [y/N] ", to: STDOUT_FILENO)
        let answer = await offPool { () -> String? in readLine() }
        guard let answer else { throw MachineFailure("no answer, so nothing was changed; --yes goes on without one") }
        guard ["y", "yes"].contains(answer.lowercased().filter { !$0.isWhitespace }) else {
            throw MachineFailure("nothing was changed")
        }
    }

    /// Runs `body` with an empty temporary directory that only root can read.
    func withScratch<Value>(_ body: (FilePath) async throws(MachineFailure) -> Value) async throws(MachineFailure)
        -> Value
    {
        try OwnedFile.remove(layout.scratch)
        try OwnedFile.folder(layout.scratch, for: .owner)
        defer { try? OwnedFile.remove(layout.scratch) }
        return try await body(layout.scratch)
    }
}
