// This machine as the steps of a command see it: its files, its programs and services, and its operator.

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

    /// Runs a command that changes the machine, as the only one.
    static func changing(_ body: (Host) async throws(MachineFailure) -> Void) async throws(MachineFailure) {
        try requireRoot()
        let (lock, tools) = try await MachineLock.take(Layout())
        defer { lock.release() }
        try await body(Host(tools: tools))
    }

    static func requireRoot() throws(MachineFailure) {
        guard Machine.isSuperuser else { throw MachineFailure("this manages services and keys: run it as root") }
    }

    /// Ends the command unless the operator agrees.
    func confirm(unless isAgreed: Bool) async throws(MachineFailure) {
        if isAgreed { return }
        Output.write("Go on? [y/N] ", to: STDOUT_FILENO)
        let answer = await offPool { () -> String? in readLine() }
        guard let answer else { throw MachineFailure("no answer, so nothing was changed; --yes goes on without one") }
        guard ["y", "yes"].contains(answer.lowercased().filter { !$0.isWhitespace }) else {
            throw MachineFailure("nothing was changed")
        }
    }

    /// Runs `body` with an empty folder that only root reads.
    func withScratch<Value>(_ body: (FilePath) async throws(MachineFailure) -> Value) async throws(MachineFailure)
        -> Value
    {
        try OwnedFile.remove(layout.scratch)
        try OwnedFile.folder(layout.scratch, for: .owner)
        defer { try? OwnedFile.remove(layout.scratch) }
        return try await body(layout.scratch)
    }
}
