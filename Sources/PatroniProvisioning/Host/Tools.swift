// Runs the programs that do a step's work: openssl, etcdctl, systemctl, initdb.

import PatroniPlatform
import PatroniSupport
import SystemPackage

struct Tools: Sendable {
    /// Words before every command.
    var prefix: [String] = []

    /// The same as another user.
    func running(as user: String) -> Tools {
        let home = SystemUser.named(user)?.home ?? "/"
        return Tools(
            prefix: prefix + ["setpriv", "--reuid", user, "--regid", user, "--init-groups", "env", "HOME=\(home)"])
    }

    /// Returns the output; every ending but success is a failure.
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

    /// For programs whose exit status answers a question.
    func succeeds(_ words: [String]) async throws(MachineFailure) -> Bool {
        try await result(words, input: nil, within: .seconds(60)).isSuccess
    }

    /// `bytes` random bytes, in hexadecimal digits.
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
