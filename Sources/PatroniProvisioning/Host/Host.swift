// The environment in which a command runs: the node's files, tools and services, and the operator's terminal.

import Glibc
import PatroniPlatform
import SystemPackage

struct Host: Sendable {
    var layout = NodeLayout()
    var tools = ToolRunner()
    var time: any TimeSource = SystemClock()
    var printLine: @Sendable (String) -> Void = { Output.write($0 + "\n", to: STDOUT_FILENO) }
    /// Prints a prompt and reads one line. Returns nil at the end of input. Blocking.
    var readAnswer: @Sendable (_ prompt: String) -> String? = { prompt in
        Output.write(prompt, to: STDOUT_FILENO)
        return readLine()
    }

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
        guard SystemInfo.isSuperuser else { throw NodeError("this command must be run as root") }
    }

    /// Prompts the operator. Returns the answer in lower case and without whitespace, or nil at the end of input.
    func prompt(_ text: String) async -> String? {
        let answer = await offPool { [readAnswer] () -> String? in readAnswer(text) }
        // At the end of input, no newline has been typed after the prompt.
        if answer == nil { printLine("") }
        return answer?.lowercased().filter { !$0.isWhitespace }
    }

    /// Prompts for confirmation, and throws unless the operator agrees.
    func confirm(unless isAgreed: Bool) async throws(NodeError) {
        if isAgreed { return }
        guard let response = await prompt("Continue? [y/N] ") else {
            throw NodeError(
                "no confirmation received, so nothing was changed\nHINT: Use --yes to skip the confirmation prompt.")
        }
        guard ["y", "yes"].contains(response) else {
            throw NodeError("cancelled, nothing was changed")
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
