// The checks of `patroni --validate-config` that depend on this host and not only on the configuration (CFG-300 to
// CFG-302).

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// Validates a configuration against this host. The checks change nothing: they only connect to ports, inspect files
/// and run `postgres --version`.
struct ConfigurationCheck: Sendable {
    /// Whether to skip the check that the listen ports are free, as is needed if the member is already running
    /// (CFG-293).
    var ignoresListenPorts = false
    /// The timeout for each address.
    var portProbeTimeout = Duration.seconds(5)

    /// Returns all errors, one line each.
    func errors(in tree: JSONObject) async -> [String] {
        let validation = ConfigurationValidation(tree)
        var complaints = validation.issues
        var check = self
        // Accept ports that are in use if this member is already running, because it occupies its own ports.
        if !ignoresListenPorts {
            check.ignoresListenPorts = await LocalAgentProbe(tree)?.listener(timeout: portProbeTimeout) == .thisMember
        }
        for (requirement, path, value) in validation.hostRequirements {
            complaints += await check.errors(for: requirement).map {
                ValidationIssue(path: path, value: value, message: $0)
            }
        }
        return complaints.map(\.description)
    }

    /// Returns the errors for one requirement. The result is empty if it is met.
    private func errors(for requirement: HostRequirement) async -> [String] {
        switch requirement {
        case .portIsFree(let hosts, let port):
            return Self.validationFailureMessages(await offPool { listenError(hosts: hosts, port) })
        case .reachable(let servers):
            return Self.validationFailureMessages(await offPool { reachabilityError(servers: servers) })
        case .serverIsReachable(let server, let label):
            return Self.validationFailureMessages(await offPool { reachabilityError(servers: [server], label: label) })
        case .hasBinary(let name, let folder):
            return Self.validationFailureMessages(
                name.isEmpty ? "is an empty string" : Self.missingBinaryError(name, in: folder))
        case .hasBinaries(let names, let folder):
            if !folder.isEmpty {
                guard let kind = try? FileReading.kind(FilePath(folder)) else {
                    return ["Directory '\(folder)' does not exist."]
                }
                if kind != .directory { return ["'\(folder)' is not a directory."] }
            }
            return names.compactMap { Self.missingBinaryError($0, in: folder) }
        case .compatibleDataDirectory(let directory, let folder, let postgres):
            let binaries = PostgresBinaries(binDirectory: FilePath(folder), programNames: ["postgres": postgres])
            return Self.validationFailureMessages(await Self.dataDirectoryError(at: FilePath(directory), binaries))
        }
    }

    private static func validationFailureMessages(_ problem: String?) -> [String] {
        problem.map { ["didn't pass validation: \($0)"] } ?? []
    }

    /// Returns an error if the port is in use or a host name does not resolve. Host names must resolve even if ports in
    /// use are ignored.
    private func listenError(hosts: [String], _ port: Int) -> String? {
        if hosts.count > 1, hosts.contains("*") { return "expecting '*' alone" }
        for host in hosts {
            switch PortProbe.probe(host, port, timeout: portProbeTimeout) {
            case .unknownHost(let reason): return reason
            case .accepted where !ignoresListenPorts: return "Port \(port) is already in use."
            case .accepted, .unreachable: break
            }
        }
        return nil
    }

    private func reachabilityError(servers: [Endpoint], label: String? = nil) -> String? {
        for server in servers {
            switch PortProbe.probe(server.host, server.port, timeout: portProbeTimeout) {
            case .unknownHost(let reason): return reason
            case .unreachable: return Redaction.redactURL(label ?? "\(server)") + " is not reachable"
            case .accepted: break
            }
        }
        return nil
    }

    private static func missingBinaryError(_ program: String, in directory: String) -> String? {
        if !program.isEmpty, SystemInfo.findExecutable(FilePath(directory).appending(program).string) != nil {
            return nil
        }
        return "does not contain '\(program)' in '\(directory.isEmpty ? "$PATH" : directory)'"
    }

    /// Returns an error unless the directory is missing, empty or a data directory of the same PostgreSQL version as
    /// the binaries (CFG-302).
    private static func dataDirectoryError(at directory: FilePath, _ binaries: PostgresBinaries) async -> String? {
        if directory.isEmpty { return "is an empty string" }
        let files: [String]
        do throws(FileError) {
            guard let kind = try FileReading.kind(directory) else { return nil }
            if kind != .directory { return "is not a directory" }
            files = try FileReading.entryNames(in: directory)
        } catch { return error.description }
        // Treat the directory as empty if it has only hidden files and `lost+found`, as the root of a new file system
        // does.
        if files.allSatisfy({ $0.hasPrefix(".") || $0 == "lost+found" }) { return nil }
        guard let version = DataDirectoryVersion.read(directory) else {
            return "doesn't look like a valid data directory"
        }
        if !files.contains("pg_wal") {
            return "data dir for the cluster is not empty, but doesn't contain \"pg_wal\" directory"
        }
        guard let installed = await binaries.majorVersion(by: SystemClock().now + .seconds(10)) else {
            if await binaries.isInaccessibleWithoutRoot(by: SystemClock().now + .seconds(10)) {
                Output.printError("warning: \(binaries.versionNotCheckedMessage)")
                return nil
            }
            return "could not determine the version of \"\(binaries.path(.postgres))\""
        }
        if installed == version { return nil }
        return "data_dir directory postgresql version (\(version)) doesn't match with 'postgres --version' output"
            + " (\(installed))"
    }
}
