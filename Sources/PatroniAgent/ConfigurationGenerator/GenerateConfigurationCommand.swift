// Implements `patroni --generate-sample-config` and `--generate-config`, which inspect this host and write a
// configuration file.

import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct GenerateConfigurationCommand {
    enum Source {
        case sample
        /// A running local server, with an optional connection string.
        case runningServer(String?)
    }

    /// The settings from `PATRONI_*` variables.
    let environmentSettings: JSONObject

    func run(from source: Source, to path: FilePath?) async throws {
        let address = await Self.detectHostAddress()
        var draft: ConfigurationDraft
        switch source {
        case .sample:
            let directory = environmentSettings["postgresql"]?["bin_dir"]?.string.map { FilePath($0) }
            let binaries = await offPool { directory ?? BinDirectoryLocator.installedDirectory() ?? "" }
            let version = await PostgresBinaries(binDirectory: binaries).majorVersion(
                by: SystemClock().now + .seconds(10))
            draft = ConfigurationDraft(address: address, version: version, binaries: binaries)
        case .runningServer(let text):
            let login = try await connectionString(text)
            let server = try await RunningServerConfiguration.fetch(login, by: SystemClock().now + .seconds(30))
            draft = ConfigurationDraft(address: address, version: server.version / 10_000)
            try draft.importConfiguration(server, login, EnvironmentVariables.current, address: address)
        }
        draft.applyEnvironmentSettings(environmentSettings)
        try draft.write(to: path)
    }

    /// Returns this host's externally reachable IP address by resolving its host name. Loopback addresses are skipped,
    /// because Debian maps the host name to a loopback address.
    private static func detectHostAddress() async -> String? {
        let addresses = await HostResolver.addresses(of: SystemInfo.hostName, by: SystemClock().now + .seconds(5))
            .filter { !$0.hasPrefix("127.") && $0 != "::1" && !$0.hasPrefix("fe80") }
        return addresses.first { !$0.contains(":") } ?? addresses.first.map { "[\($0)]" }
    }

    /// Builds the superuser connection string. If no password is given, it prompts for one even if the server requires
    /// none, because the generated configuration file includes the password (CFG-310).
    private func connectionString(_ text: String?) async throws -> ConnectionString {
        var login = try ConnectionString(userInput: text ?? "")
        let known = environmentSettings["postgresql"]?["authentication"]?["superuser"]
        login["user"] = login["user"] ?? EnvironmentVariables.value("PGUSER") ?? known?["username"]?.string
        login["password"] =
            login["password"] ?? EnvironmentVariables.value("PGPASSWORD") ?? known?["password"]?.pythonText
        if login["password"] == nil, SecretInput.isAvailable {
            Output.write("Please enter the user password: ", to: 2)
            let typed = await offPool { SecretInput.readLine() }
            Output.printError("")
            if let typed, !typed.isEmpty { login["password"] = typed }
        }
        return login
    }
}
