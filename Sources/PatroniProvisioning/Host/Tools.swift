// Runs external tools such as openssl, etcdctl, systemctl and initdb.

import PatroniPlatform
import PatroniSupport
import SystemPackage

struct Tools: Sendable {
    /// Arguments that precede every command.
    var prefix: [String] = []

    /// Returns a runner that executes commands as `user`.
    func running(as user: String) -> Tools {
        let home = SystemUser.named(user)?.home ?? "/"
        return Tools(
            prefix: prefix + ["setpriv", "--reuid", user, "--regid", user, "--init-groups", "env", "HOME=\(home)"])
    }

    /// Runs a command and returns its output. Throws unless it succeeds.
    @discardableResult
    func run(_ words: [String], input: String? = nil, within limit: Duration = .seconds(120))
        async throws(MachineFailure) -> String
    {
        let result = try await result(words, input: input, within: limit)
        guard result.isSuccess else {
            throw MachineFailure("\(words.prefix(2).joined(separator: " ")) has failed: \(result.complaint)")
        }
        return result.output
    }

    /// Runs a command and returns whether its exit status is zero.
    func succeeds(_ words: [String]) async throws(MachineFailure) -> Bool {
        try await result(words, input: nil, within: .seconds(60)).isSuccess
    }

    /// Returns `bytes` random bytes in hexadecimal.
    func secret(bytes: Int = 16) async throws(MachineFailure) -> String {
        String(try await run(["openssl", "rand", "-hex", "\(bytes)"]).filter(\.isHexDigit))
    }

    private func result(_ words: [String], input: String?, within limit: Duration) async throws(MachineFailure)
        -> ProgramResult
    {
        do throws(ProgramError) {
            return try await ProgramRun(prefix + words, environment: ["LC_ALL": "C"], input: input)
                .result(by: SystemTime().now + limit)
        } catch { throw MachineFailure("\(words.first ?? ""): \(error)") }
    }
}
