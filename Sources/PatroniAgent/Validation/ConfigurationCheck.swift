// The checks of `patroni --validate-config` that depend on this host and not only on the configuration (CFG-300 to
// CFG-302).

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// The checks change nothing. They connect to ports, inspect files and run `postgres --version`.
struct ConfigurationCheck: Sendable {
    /// Whether ports in use are accepted, for a host on which the member is already running (CFG-293).
    var ignoresListenPorts = false
    /// The timeout for each address.
    var patience = Duration.seconds(5)

    /// Returns all errors, one line each.
    func complaints(about tree: JSONObject) async -> [String] {
        let validation = Validation(tree)
        var complaints = validation.complaints
        var check = self
        // If the member is running, it occupies its own ports.
        if !ignoresListenPorts { check.ignoresListenPorts = await OwnMember.runs(tree, patience: patience) }
        for (question, path, value) in validation.questions {
            complaints += await check.answer(question).map { Complaint(path: path, value: value, message: $0) }
        }
        return complaints.map(\.description)
    }

    /// Returns the errors for one requirement. The result is empty if it is met.
    private func answer(_ question: MachineQuestion) async -> [String] {
        switch question {
        case .isFree(let hosts, let port): return Self.failed(await offPool { complaint(ofListening: hosts, port) })
        case .answers(let servers): return Self.failed(await offPool { complaint(ofReaching: servers) })
        case .hasProgram(let name, let folder):
            return Self.failed(name.isEmpty ? "is an empty string" : Self.missing(name, in: folder))
        case .hasPrograms(let names, let folder):
            if !folder.isEmpty {
                guard let kind = try? FileReading.kind(FilePath(folder)) else {
                    return ["Directory '\(folder)' does not exist."]
                }
                if kind != .directory { return ["'\(folder)' is not a directory."] }
            }
            return names.compactMap { Self.missing($0, in: folder) }
        case .holdsData(let directory, let folder, let postgres):
            let programs = PostgresPrograms(binDirectory: FilePath(folder), programNames: ["postgres": postgres])
            return Self.failed(await Self.complaint(aboutData: FilePath(directory), programs))
        }
    }

    private static func failed(_ complaint: String?) -> [String] {
        complaint.map { ["didn't pass validation: \($0)"] } ?? []
    }

    /// The host name must resolve even if ports in use are ignored.
    private func complaint(ofListening hosts: [String], _ port: Int) -> String? {
        if hosts.count > 1, hosts.contains("*") { return "expecting '*' alone" }
        for host in hosts {
            switch PortProbe.ask(host, port, patience: patience) {
            case .unknownHost(let reason): return reason
            case .accepted where !ignoresListenPorts: return "Port \(port) is already in use."
            case .accepted, .silent: break
            }
        }
        return nil
    }

    private func complaint(ofReaching servers: [Endpoint]) -> String? {
        for server in servers {
            switch PortProbe.ask(server.host, server.port, patience: patience) {
            case .unknownHost(let reason): return reason
            case .silent: return "\(server) is not reachable"
            case .accepted: break
            }
        }
        return nil
    }

    private static func missing(_ program: String, in folder: String) -> String? {
        if !program.isEmpty, Machine.findProgram(FilePath(folder).appending(program).string) != nil {
            return nil
        }
        return "does not contain '\(program)' in '\(folder.isEmpty ? "$PATH" : folder)'"
    }

    /// A missing directory is valid. An existing one must be a data directory of the same version as the binaries
    /// (CFG-302).
    private static func complaint(aboutData directory: FilePath, _ programs: PostgresPrograms) async -> String? {
        if directory.isEmpty { return "is an empty string" }
        let files: [String]
        do throws(FileError) {
            guard let kind = try FileReading.kind(directory) else { return nil }
            if kind != .directory { return "is not a directory" }
            files = try FileReading.names(in: directory)
        } catch { return error.description }
        // The root of an empty file system contains only such entries.
        if files.allSatisfy({ $0.hasPrefix(".") || $0 == "lost+found" }) { return nil }
        guard let version = DataDirectoryVersion.read(directory) else {
            return "doesn't look like a valid data directory"
        }
        if !files.contains("pg_wal") {
            return "data dir for the cluster is not empty, but doesn't contain \"pg_wal\" directory"
        }
        guard let installed = await programs.majorVersion(by: SystemTime().now + .seconds(10)) else {
            return "\(programs.path(.postgres)) does not tell its version"
        }
        if installed == version { return nil }
        return "data_dir directory postgresql version (\(version)) doesn't match with 'postgres --version' output"
            + " (\(installed))"
    }
}
