// Finds the agent that systemd runs on this node, whether `init`, a package or an administrator has configured it.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct RunningAgent {
    let unit: String
    let configurationPath: FilePath
    let configuration: AgentConfiguration

    init(unit given: String?, on host: Host) async throws(NodeError) {
        let patterns =
            given.map { [$0.hasSuffix(".service") ? $0 : $0 + ".service"] } ?? [Services.agent, "patroni@*.service"]
        let units = try await host.tools.run(
            ["systemctl", "list-units", "--plain", "--no-legend", "--state=active,reloading", "--"] + patterns
        ).split(whereSeparator: \.isNewline).compactMap { $0.split(separator: " ").first.map(String.init) }
        guard units.count < 2 else {
            throw NodeError("several agents are running: \(units.joinedAsList("and"))\nHINT: Select one with --unit.")
        }
        guard let unit = units.first, let pid = try await host.services.mainProcess(of: unit) else {
            throw NodeError(
                "\(patterns[0]) is not running\nHINT: Run this command on a database node that has joined the cluster.")
        }
        let words = ProcessTable.commandLine(of: pid)
        guard FilePath(words.first ?? "").fileName.hasPrefix("python") == false else {
            throw NodeError("\(unit) runs Patroni\nHINT: First migrate this member. See migration.md.")
        }
        guard let path = words.dropFirst().first(where: { $0.hasPrefix("/") }) else {
            throw NodeError(
                "could not find the configuration of \(unit)\nHINT: Give its absolute path in ExecStart, and restart the unit."
            )
        }
        let environment = ((try? FileReading.text(FilePath("/proc/\(pid)/environ"))) ?? "").split(separator: "\0").map {
            (String($0.prefix { $0 != "=" }), String($0.drop { $0 != "=" }.dropFirst()))
        }
        let loader = ConfigurationLoader(path: path, environment: Dictionary(environment) { $1 })
        let loaded = try NodeError.catching { try loader.load() }
        configuration = try NodeError.catching {
            try LayeredConfiguration(loader: loader, loaded: loaded, at: .current).local
        }
        (self.unit, configurationPath) = (unit, FilePath(path))
    }

    var identity: String { "\(configuration.scope)/\(configuration.name)" }
    var hasVirtualIP: Bool { configuration.virtualIP != nil }

    /// The address from which the member announces a stop, if it does not listen on all addresses.
    var listenAddress: String? {
        let postgres = configuration.postgres
        let hosts = postgres.listenAddresses.split(separator: ",").map { String($0.filter { $0 != " " }) }
        if hosts.contains(where: ["*", "0.0.0.0", "::"].contains) { return nil }
        return HostResolver.addresses(of: postgres.connectAddress.host).first
    }

    /// The CA with which the members verify each other's servers, if they do.
    var serverCAFile: String? {
        let options = configuration.postgres.replication.connectionOptions
        return options["sslmode"]?.hasPrefix("verify") == true ? options["sslrootcert"] : nil
    }
}
