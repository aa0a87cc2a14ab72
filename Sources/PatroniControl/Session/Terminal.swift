// Terminal output and prompts.

import Glibc
import PatroniPlatform
import Synchronization
import SystemPackage

/// The input and output of a command. Standard input does not have to be a terminal.
protocol Terminal: Sendable {
    /// Prints the text as it is, without a line break.
    func write(_ text: String)
    /// Prints the member table that commands show before and after making a change.
    func show(table: String)
    /// Prints a line to standard error.
    func printError(_ text: String)
    /// Reads the next line without its line ending. Returns nil at the end of the input.
    func readLine() async -> String?
    /// Reads the next line without echoing it.
    func readSecret() async -> String?
    /// Whether standard output is a terminal.
    var isOutputTerminal: Bool { get }
    /// Whether standard input and output are both terminals, so that a person can respond to a prompt.
    var isInteractive: Bool { get }
    /// Whether some output was lost, for example because the disk is full or the pipe was closed.
    var hasFailedToWrite: Bool { get }
}

extension Terminal {
    func readSecret() async -> String? { await readLine() }
    func show(table: String) { write(table) }

    func printLine(_ text: String) { write(text + "\n") }

    func clearScreen() {
        if isOutputTerminal { write("\u{1B}[2J\u{1B}[1;1H") }
    }

    /// Prompts until there is an answer. An empty answer selects the default.
    func prompt(_ question: String, default fallback: String? = nil) async throws(ControlError) -> String {
        while true {
            write(question + (fallback.map { " [\($0)]" } ?? "") + ": ")
            guard let answer = await readLine() else { throw .abortedAtPrompt }
            if !answer.isEmpty { return answer }
            if let fallback { return fallback }
        }
    }

    /// Prompts for yes or no. An empty answer means no.
    func confirm(_ question: String) async throws(ControlError) -> Bool {
        while true {
            write(question + " [y/N]: ")
            guard let answer = await readLine() else { throw .abortedAtPrompt }
            switch answer.lowercased().filter({ $0 != " " }) {
            case "y", "yes", "true", "t", "1", "on": return true
            case "n", "no", "false", "f", "0", "off", "": return false
            default: printLine("Error: invalid input")
            }
        }
    }

    /// Fails the command with the message `refusal` unless the operator answers yes.
    func requireConfirmation(_ question: String, else refusal: String) async throws(ControlError) {
        if try await !confirm(question) { throw .failed(refusal) }
    }
}

/// This process's standard streams.
struct StandardTerminal: Terminal {
    var isOutputTerminal: Bool { isatty(STDOUT_FILENO) == 1 }
    var isInteractive: Bool { isOutputTerminal && isatty(STDIN_FILENO) == 1 }

    private static let hasWriteFailed = Atomic(false)
    var hasFailedToWrite: Bool { Self.hasWriteFailed.load(ordering: .relaxed) }

    func write(_ text: String) {
        let result: Void? = try? DurableFile.append(Array(text.utf8)[...], to: STDOUT_FILENO, "standard output")
        if result == nil { Self.hasWriteFailed.store(true, ordering: .relaxed) }
    }

    func printError(_ text: String) { Output.write(text + "\n", to: STDERR_FILENO) }

    func readLine() async -> String? {
        await offPool { Swift.readLine() }
    }

    func readSecret() async -> String? {
        guard SecretInput.isAvailable else { return await readLine() }
        let line = await offPool { SecretInput.readLine() }
        printLine("")
        return line
    }
}
