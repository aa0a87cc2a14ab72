// `patroni --generate-sample-config` and `--generate-config`: finds out what it can about this machine, and writes it down.

import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct DraftCommand {
    enum Source {
        case nothing
        /// A server that runs here, and how to log in to it.
        case server(String?)
    }

    /// The settings from `PATRONI_*` variables.
    let environment: JSONObject

    func run(from source: Source, to path: FilePath?) async throws {
        let address = await Self.address()
        var draft: ConfigurationDraft
        switch source {
        case .nothing:
            let folder = environment["postgresql"]?["bin_dir"]?.string.map { FilePath($0) }
            let programs = await offPool { folder ?? ServerPrograms.installedFolder() ?? "" }
            let version = await PostgresPrograms(binDirectory: programs).majorVersion(
                by: SystemTime().now + .seconds(10))
            draft = ConfigurationDraft(address: address, version: version, programs: programs)
        case .server(let text):
            let login = try await login(text)
            let server = try await ServerFacts.ask(login, by: SystemTime().now + .seconds(30))
            draft = ConfigurationDraft(address: address, version: server.version / 10_000)
            try draft.take(server, login, EnvironmentVariables.current, address: address)
        }
        draft.apply(environment)
        try draft.write(to: path)
    }

    /// Where other machines reach this one. Debian gives a machine's own name to the loopback, which no other machine reaches.
    private static func address() async -> String? {
        let addresses = await HostResolver.addresses(of: Machine.hostName, by: SystemTime().now + .seconds(5))
            .filter { !$0.hasPrefix("127.") && $0 != "::1" && !$0.hasPrefix("fe80") }
        return addresses.first { !$0.contains(":") } ?? addresses.first.map { "[\($0)]" }
    }

    /// The password goes into the file, so the user is asked for it even when the server isn't (CFG-310).
    private func login(_ text: String?) async throws -> ConnectionString {
        var login = try ConnectionString(typed: text ?? "")
        let known = environment["postgresql"]?["authentication"]?["superuser"]
        login["user"] = login["user"] ?? EnvironmentVariables.value("PGUSER") ?? known?["username"]?.string
        login["password"] =
            login["password"] ?? EnvironmentVariables.value("PGPASSWORD") ?? known?["password"]?.pythonText
        if login["password"] == nil, SecretInput.isPossible {
            Output.write("Please enter the user password: ", to: 2)
            let typed = await offPool { SecretInput.readLine() }
            Output.complain("")
            if let typed, !typed.isEmpty { login["password"] = typed }
        }
        return login
    }
}
