// Checks the member's requirements on this host: user, binaries, data directory, free space and ports.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

extension Preflight {
    // MARK: User and binaries

    var systemUserFinding: PreflightFinding {
        let user = SystemInfo.userID
        if user == 0 {
            return PreflightFinding(
                "user", .failure, "root, as whom PostgreSQL refuses to run",
                remedy: "start patroni as the user that owns the data directory")
        }
        if let found = SystemUser.current { return .ok("user", "\(found.name) (uid \(user))") }
        let isNeeded = !FileReading.exists(postgresSettings.dataDirectory.appending("PG_VERSION"))
        return PreflightFinding(
            "user", isNeeded ? .failure : .warning, "uid \(user) has no name",
            remedy: BootstrapError.missingUserNameHint)
    }

    func binariesFinding(_ version: Int?) -> PreflightFinding {
        let missing = PostgresProgram.allCases.map(binaries.path).filter { SystemInfo.findExecutable($0) == nil }
        let place = postgresSettings.binDirectory.isEmpty ? "PATH" : postgresSettings.binDirectory.string
        if !missing.isEmpty {
            return PreflightFinding(
                "programs", .failure, "not found: \(missing.joined(separator: ", "))",
                remedy:
                    "set postgresql.bin_dir (or PATRONI_POSTGRESQL_BIN_DIR) to the folder with PostgreSQL's programs")
        }
        guard let version else {
            return PreflightFinding("programs", .failure, "\(binaries.path(.postgres)) does not tell its version")
        }
        if let obstacle = OldestSupportedVersion.unsupportedReason(version) {
            return PreflightFinding("programs", .failure, obstacle)
        }
        return .ok("programs", "PostgreSQL \(version) in \(place)")
    }

    // MARK: Data directory

    /// Checks the ownership, version and free space of the data directory. This call blocks.
    func dataDirectoryFindings(binaryVersion version: Int?) -> [PreflightFinding] {
        let path = postgresSettings.dataDirectory
        guard DataDirectoryRemoval.isPathSafeToRemove(path) else {
            return [
                PreflightFinding(
                    "data directory", .failure,
                    "\(path) belongs to the system: it would never be emptied for a new copy",
                    remedy: "set postgresql.data_dir to a directory of its own, without .. in it")
            ]
        }
        do throws(FileError) {
            guard let found = try FileOwnership.of(path) else {
                return [absentDirectoryFinding(path), spaceFinding(path)]
            }
            let access = Self.dataDirectoryPermissionsFinding(path, found, user: SystemInfo.userID)
            return [
                access, Self.versionFinding(dataVersion: DataDirectoryVersion.read(path), binaryVersion: version),
                spaceFinding(path),
            ]
        } catch {
            return [PreflightFinding("data directory", .failure, error.description)]
        }
    }

    /// Checks a data directory that does not exist yet. The agent can create it if it has write permission on the
    /// nearest existing parent.
    private func absentDirectoryFinding(_ path: FilePath) -> PreflightFinding {
        let parent = Self.nearestExistingPath(path)
        if SystemInfo.isWritable(parent) { return .ok("data directory", "\(path) will be made") }
        return PreflightFinding(
            "data directory", .failure, "\(path) is not there, and uid \(SystemInfo.userID) may not write to \(parent)",
            remedy:
                "give the volume to us: securityContext.fsGroup on Kubernetes, or chown \(SystemInfo.userID) \(parent)"
        )
    }

    /// Returns the path if it exists, and otherwise its closest existing ancestor.
    static func nearestExistingPath(_ path: FilePath) -> FilePath {
        FileReading.exists(path) || path == "/" || path == "." ? path : nearestExistingPath(path.parent)
    }

    static func dataDirectoryPermissionsFinding(_ path: FilePath, _ found: FileOwnership, user: UInt32)
        -> PreflightFinding
    {
        let mode = FileOwnership.octalString(mode: found.mode)
        guard found.userID == user else {
            let obstacle = DataDirectoryAccessError.wrongOwner(path: path, owner: found.userID, us: user)
            return PreflightFinding(
                "data directory", .failure, "mode \(mode), owned by uid \(found.userID)", remedy: obstacle.description)
        }
        if DataDirectoryAccess.isModeAcceptedByPostgres(found.mode) {
            return .ok("data directory", "\(path), mode \(mode), ours")
        }
        return PreflightFinding(
            "data directory", .warning, "\(path) has mode \(mode), which PostgreSQL refuses",
            remedy: "it is corrected at the start; to keep a volume's fsGroup from doing it again: "
                + "fsGroupChangePolicy: OnRootMismatch")
    }

    static func versionFinding(dataVersion data: Int?, binaryVersion binaries: Int?) -> PreflightFinding {
        guard let data else { return .ok("data", "none yet: a new cluster, or a copy of the leader") }
        guard let binaries, data != binaries else { return .ok("data", "of PostgreSQL \(data)") }
        return PreflightFinding(
            "data", .failure, "of PostgreSQL \(data), but the programs are version \(binaries)",
            remedy: "use the programs of \(data), or upgrade the data with pg_upgrade")
    }

    /// Checks the free space on the file system of `path`. This call blocks.
    private func spaceFinding(_ path: FilePath) -> PreflightFinding {
        do throws(FileError) {
            return Self.spaceFinding(try FileSystemSpace.at(Self.nearestExistingPath(path)))
        } catch { return PreflightFinding("free space", .warning, error.description) }
    }

    static func spaceFinding(_ space: FileSystemSpace) -> PreflightFinding {
        let detail = "\(formatSize(space.availableBytes)) of \(formatSize(space.totalBytes)) free"
        if space.isReadOnly { return PreflightFinding("free space", .failure, "the file system is mounted read-only") }
        if space.availableBytes < 64 << 20 {
            return PreflightFinding(
                "free space", .failure, detail, remedy: "PostgreSQL stops when it can't write its WAL: make room")
        }
        // Warn if less than 1 GiB or less than 5% of the volume is free. 1 GiB leaves room for sixteen WAL segments and
        // a checkpoint.
        if space.availableBytes < 1 << 30 || space.availableBytes < space.totalBytes / 20 {
            return PreflightFinding(
                "free space", .warning, detail, remedy: "a replica that is away lets the WAL grow: make room")
        }
        return .ok("free space", detail)
    }

    static func formatSize(_ bytes: UInt64) -> String {
        let tenths = bytes * 10 / (1 << 30)
        return tenths >= 10 ? "\(tenths / 10).\(tenths % 10) GB" : "\(bytes >> 20) MB"
    }

    // MARK: Other directories

    /// Checks write permission on the directories for the password file, logs, flight record and Unix sockets. This
    /// property performs blocking disk I/O.
    var writablePathFindings: [PreflightFinding] {
        var places = [("postgresql.pgpass", postgresSettings.passfile.parent)]
        if let directory = localConfiguration.log.options.directory { places.append(("log.dir", directory)) }
        if localConfiguration.flightRecord.isEnabled {
            places.append(("flight_record.path", localConfiguration.flightRecord.path.parent))
        }
        let sockets =
            Parameters.text(postgresSettings.parameters["unix_socket_directories"] ?? "/var/run/postgresql") ?? ""
        for directory in sockets.split(separator: ",") {
            places.append(("unix_socket_directories", FilePath(String(directory.drop { $0 == " " }))))
        }
        let refused = places.filter { !$0.1.isEmpty && !SystemInfo.isWritable(Self.nearestExistingPath($0.1)) }
        if refused.isEmpty { return [.ok("places", "all that is written to can be written to")] }
        return refused.map { name, directory in
            PreflightFinding(
                "places", name == "flight_record.path" ? .warning : .failure,
                "\(name): \(directory) can't be written to",
                remedy: "let \(name) point to a volume; with a read-only root file system to an emptyDir")
        }
    }

    // MARK: Ports

    func postgresPortFinding(_ server: Postmaster?) async -> PreflightFinding {
        let port = postgresSettings.port
        if let server { return .ok("PostgreSQL's port", "\(port): our PostgreSQL runs (pid \(server.pid))") }
        let first = postgresSettings.listenAddresses.split(separator: ",").first.map(String.init)
        return await portFinding("PostgreSQL's port", port, at: first ?? "")
    }

    func restPortFinding() async -> PreflightFinding {
        let listen = localConfiguration.restAPI.listen
        let port = listen.port
        if let patroni = await LocalAgentProbe.fetchMemberIdentity(
            at: listen, isTLS: localConfiguration.restAPI.tls != nil, client: localConfiguration.apiClient.tls,
            timeout: .seconds(2))
        {
            let name = patroni["name"]?.string ?? "?"
            if name == localConfiguration.name.text, patroni["scope"]?.string == localConfiguration.scope {
                return .ok("REST API's port", "\(port): this member's agent runs already")
            }
            return PreflightFinding(
                "REST API's port", .failure, "\(port) belongs to member \(name)", remedy: "set restapi.listen")
        }
        return await portFinding("REST API's port", port, at: listen.host)
    }

    private func portFinding(_ name: String, _ port: Int, at host: String) async -> PreflightFinding {
        guard let number = UInt16(exactly: port) else { return PreflightFinding(name, .failure, "\(port) is no port") }
        if await offPool({ SystemInfo.isPortFree(number, at: host) }) { return .ok(name, "\(port) is free") }
        return PreflightFinding(
            name, .failure, "\(port) is used by somebody else", remedy: "ss -ltnp 'sport = :\(port)' tells by whom")
    }
}
