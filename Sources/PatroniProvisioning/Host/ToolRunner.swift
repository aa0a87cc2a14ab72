// Runs external tools such as openssl, etcdctl, systemctl and initdb.

import PatroniPlatform
import PatroniSupport
import SystemPackage

struct ToolRunner: Sendable {
    /// Arguments that precede every command.
    var commandPrefix: [String] = []

    /// Returns a runner that executes commands as `user`.
    func running(as user: String) -> ToolRunner {
        let home = SystemUser.named(user)?.homeDirectory ?? "/"
        return ToolRunner(
            commandPrefix: commandPrefix + [
                "setpriv", "--reuid", user, "--regid", user, "--init-groups", "env", "HOME=\(home)",
            ])
    }

    /// Runs a command and returns its output. Throws unless it succeeds.
    @discardableResult
    func run(_ command: [String], input: String? = nil, within limit: Duration = .seconds(120))
        async throws(NodeError) -> String
    {
        let result = try await result(command, input: input, within: limit)
        guard result.isSuccess else {
            throw NodeError("command \"\(command.prefix(2).joined(separator: " "))\" failed: \(result.errorSummary)")
        }
        return result.output
    }

    /// Runs a command and returns whether its exit status is zero.
    func succeeds(_ command: [String]) async throws(NodeError) -> Bool {
        try await result(command, input: nil, within: .seconds(60)).isSuccess
    }

    /// Returns `bytes` random bytes in hexadecimal.
    func randomSecret(bytes: Int = 16) async throws(NodeError) -> String {
        String(try await run(["openssl", "rand", "-hex", "\(bytes)"]).filter(\.isHexDigit))
    }

    private func result(_ command: [String], input: String?, within limit: Duration) async throws(NodeError)
        -> ProgramResult
    {
        do throws(ProgramError) {
            return try await ProgramRun(commandPrefix + command, environment: ["LC_ALL": "C"], input: input)
                .result(by: SystemClock().now + limit)
        } catch { throw NodeError("command \"\(command.first ?? "")\" failed: \(error)") }
    }
}
