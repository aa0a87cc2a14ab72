// A program in a terminal of its own, with a keyboard and a screen for the test.

import Glibc
import TestSupport
import Testing

/// `script` makes the terminal; a named pipe is its keyboard.
final class TerminalSession: Sendable {
    private let folder: String
    private let daemon: Daemon

    /// `command` is one program with its arguments, as a shell reads them.
    init(_ command: String, rows: Int, columns: Int, in parent: String, environment: [String: String] = [:])
        async throws
    {
        folder = try await Shell.check("mktemp -d \(parent)/terminal.XXXXXX")
        let inner = """
            stty rows \(rows) cols \(columns); stty -g > \(folder)/before; (echo $BASHPID > \(folder)/pid; exec \(command)); echo $? > \(folder)/status; \
            stty -g > \(folder)/after
            """
        // The pipe is opened for reading and writing, so it never reaches its end.
        let line = "mkfifo \(folder)/keys; exec script -qfc \(Shell.quoted(inner)) \(folder)/seen <>\(folder)/keys"
        daemon = try Daemon(
            "terminal", command: ["/bin/bash", "-c", line], logFile: "\(folder)/log",
            environment: ["TERM": "xterm-256color", "SHELL": "/bin/bash"].merging(environment) { $1 })
    }

    func type(_ keys: String) async throws { try await Shell.check("printf \(Shell.quoted(keys)) > \(folder)/keys") }

    func send(_ signal: String) async throws { try await Shell.check("kill -\(signal) $(cat \(folder)/pid)") }

    /// Everything that was sent to the terminal, control sequences included.
    var sent: String { get async throws { try await Shell.check("cat \(folder)/seen") } }

    /// The last screen, without its colours.
    var screen: String {
        get async throws {
            let frames = try await sent.split(separator: "\u{1B}[H")
            return (frames.last.map(String.init) ?? "").replacing(#/\x1B\[[0-9;?]*[A-Za-z]/#, with: "")
        }
    }

    func see(_ text: String, within limit: Duration = .seconds(30)) async throws {
        do {
            try await eventually("on the screen: \(text)", within: limit) {
                try await screen.contains(text) ? true : nil
            }
        } catch {
            Issue.record("\((try? await screen) ?? "")")
            throw error
        }
    }

    /// Waits for the program's end; returns its status, and whether the terminal is as it was.
    func end() async throws -> (status: Int, isRestored: Bool) {
        try await daemon.waitForEnd()
        let status = try await Shell.check("cat \(folder)/status")
        let isSame = try await Shell.run("cmp \(folder)/before \(folder)/after").succeeded
        let isBack = try await sent.contains("\u{1B}[?1049l")
        return (Int(status) ?? -1, isSame && isBack)
    }

    func close() async { try? await daemon.end() }
}
