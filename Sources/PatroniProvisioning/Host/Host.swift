// The environment in which a command runs: the node's files, tools and services, and the operator's terminal.

import Glibc
import PatroniPlatform
import SystemPackage

struct Host: Sendable {
    var layout = NodeLayout()
    var tools = ToolRunner()
    var time: any TimeSource = SystemClock()
    var printLine: @Sendable (String) -> Void = { Output.write($0 + "\n", to: STDOUT_FILENO) }

    var services: Services { Services(tools: tools) }
    var toolsAsPostgresUser: ToolRunner { tools.running(as: layout.postgresUser) }

    /// Runs a command that modifies the node. It requires root and holds the node's lock.
    static func withExclusiveAccess(_ body: (Host) async throws(NodeError) -> Void) async throws(NodeError) {
        try requireRoot()
        let (lock, tools) = try await NodeLock.acquire(NodeLayout())
        defer { lock.release() }
        try await body(Host(tools: tools))
    }

    static func requireRoot() throws(NodeError) {
        guard SystemInfo.isSuperuser else { throw NodeError("this manages services and keys: run it as root") }
    }

    /// Prompts for confirmation, and throws unless the operator agrees.
    func confirm(unless isAgreed: Bool) async throws(NodeError) {
        if isAgreed { return }
        Output.write("Go on? [y/N] ", to: STDOUT_FILENO)
        let response = await offPool { () -> String? in readLine() }
        guard let response else { throw NodeError("no answer, so nothing was changed; --yes goes on without one") }
        guard ["y", "yes"].contains(response.lowercased().filter { !$0.isWhitespace }) else {
            throw NodeError("nothing was changed")
        }
    }

    /// Runs `body` with an empty temporary directory that only root can read.
    func withScratchDirectory<Value>(_ body: (FilePath) async throws(NodeError) -> Value) async throws(NodeError)
        -> Value
    {
        try OwnedFile.remove(layout.scratchDirectory)
        try OwnedFile.createDirectory(layout.scratchDirectory, for: .owner)
        defer { try? OwnedFile.remove(layout.scratchDirectory) }
        return try await body(layout.scratchDirectory)
    }
}
