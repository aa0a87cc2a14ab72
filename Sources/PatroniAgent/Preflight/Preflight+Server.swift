// Checks the member's requirements on this host: user, binaries, data directory, free space and ports.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import PatroniWALRecovery
import SystemPackage

extension Preflight {
    // MARK: User and binaries

    var systemUserFinding: PreflightFinding {
        let user = SystemInfo.userID
        if user == 0 {
            return PreflightFinding(
                "user", .failure, "PostgreSQL cannot run as root",
                remedy: """
                    Start patroni as the user that owns the data directory. The control file and the login to \
                    PostgreSQL are checked only for that user.
                    """)
        }
        if let found = SystemUser.current { return .ok("user", "\(found.name) (UID \(user))") }
        let isNeeded = !FileReading.exists(postgresSettings.dataDirectory.appending("PG_VERSION"))
        return PreflightFinding(
            "user", isNeeded ? .failure : .warning, "UID \(user) has no user name",
            remedy: BootstrapError.missingUserNameHint)
    }

    func binariesFinding(_ version: Int?) -> PreflightFinding {
        let missing = PostgresProgram.allCases.map(binaries.path).filter { SystemInfo.findExecutable($0) == nil }
        let place = postgresSettings.binDirectory.isEmpty ? "PATH" : postgresSettings.binDirectory.string
        if !missing.isEmpty {
            return PreflightFinding(
                "programs", .failure, "not found: \(missing.joined(separator: ", "))",
                remedy: """
                    Set "postgresql.bin_dir" or PATRONI_POSTGRESQL_BIN_DIR to the directory that contains the \
                    PostgreSQL binaries.
                    """
            )
        }
        guard let version else {
            return PreflightFinding(
                "programs", .failure, "could not determine the version of \"\(binaries.path(.postgres))\"")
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
                    """
                    "\(path)" cannot be used as the data directory: reinitializing a member deletes its data \
                    directory, and this path is not safe to delete
                    """,
                    remedy: """
                        Set "postgresql.data_dir" to a dedicated directory. The path must not be a system \
                        directory or contain "..".
                        """
                )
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
        if SystemInfo.isWritable(parent) { return .ok("data directory", "\"\(path)\" will be created") }
        return PreflightFinding(
            "data directory", .failure,
            """
            "\(path)" does not exist and cannot be created: "\(parent)" is not writable by UID \(SystemInfo.userID)
            """,
            remedy:
                "Run \"chown \(SystemInfo.userID) \(parent)\". On Kubernetes, set \"securityContext.fsGroup\"."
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
                "data directory", .failure, "owned by another user (UID \(found.userID)), mode \(mode)",
                remedy: obstacle.description)
        }
        if DataDirectoryAccess.isModeAcceptedByPostgres(found.mode) {
            return .ok("data directory", "\"\(path)\", mode \(mode), owned by this user")
        }
        return PreflightFinding(
            "data directory", .warning, "\"\(path)\" has mode \(mode), but PostgreSQL requires 0700 or 0750",
            remedy: """
                The agent corrects the mode at startup. On Kubernetes, set "fsGroupChangePolicy: OnRootMismatch" to \
                prevent Kubernetes from changing the mode again.
                """
        )
    }

    static func versionFinding(dataVersion data: Int?, binaryVersion binaries: Int?) -> PreflightFinding {
        guard let data else {
            return .ok("data", "no data yet: the member will bootstrap a new cluster or clone the leader")
        }
        guard let binaries, data != binaries else { return .ok("data", "PostgreSQL \(data)") }
        return PreflightFinding(
            "data", .failure, "the data directory is from PostgreSQL \(data), but the binaries are version \(binaries)",
            remedy: "Use the PostgreSQL \(data) binaries, or upgrade the data directory with pg_upgrade.")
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
                "free space", .failure, detail,
                remedy: "Free up disk space. PostgreSQL shuts down if it cannot write WAL.")
        }
        // 1 GiB leaves room for the WAL of a checkpoint cycle with the default max_wal_size.
        let usage = VolumeUsage(
            used: Int64(clamping: space.usedBytes), available: Int64(clamping: space.availableBytes))
        if space.availableBytes < 1 << 30 || usage.percentage >= VolumeReport.unconditionalPercentage {
            return PreflightFinding(
                "free space", .warning, detail, remedy: "Free up disk space. WAL accumulates while a replica is down.")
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
        if refused.isEmpty { return [.ok("places", "all required paths are writable")] }
        return refused.map { name, directory in
            PreflightFinding(
                "places", name == "flight_record.path" ? .warning : .failure,
                "\(name): \"\(directory)\" is not writable",
                remedy: """
                    Set "\(name)" to a writable location. In a pod with a read-only root file system, use an \
                    emptyDir volume.
                    """
            )
        }
    }

    /// Checks that diverged WAL can be saved. This property performs blocking disk I/O.
    var lostWALFinding: PreflightFinding? {
        let (data, settings) = (postgresSettings.dataDirectory, postgresSettings.lostWAL)
        let roots = LostWALRepository(data: data, wal: data.appending("pg_wal"), directory: settings.directory)
            .candidateRootDirectories
        guard settings.maximumTotalSize > 0, let first = roots.first,
            !roots.contains(where: { SystemInfo.isWritable(Self.nearestExistingPath($0)) })
        else { return nil }
        return PreflightFinding(
            "places", .warning,
            """
            postgresql.lost_wal.directory: "\(first)" is not writable, so this member is not rewound after a failover \
            that loses acknowledged commits
            """,
            remedy: """
                Set "postgresql.lost_wal.directory" to a writable location outside the data directory, or set \
                "postgresql.lost_wal.size" to 0 to discard those commits.
                """)
    }

    // MARK: Ports

    func postgresPortFinding(_ server: Postmaster?) async -> PreflightFinding {
        let port = postgresSettings.port
        if let server {
            return .ok("PostgreSQL's port", "\(port) is in use by this member's PostgreSQL server (PID \(server.pid))")
        }
        let first = postgresSettings.listenAddresses.split(separator: ",").first.map(String.init)
        return await portFinding("PostgreSQL's port", port, at: first ?? "")
    }

    func restPortFinding() async -> PreflightFinding {
        let listen = localConfiguration.restAPI.listen
        let port = listen.port
        switch await LocalAgentProbe(localConfiguration).listener(timeout: .seconds(2)) {
        case .thisMember: return .ok("REST API's port", "\(port) is in use by this member's agent")
        case .otherMember(let name):
            return PreflightFinding(
                "REST API's port", .failure, "\(port) is already in use by member \"\(name)\"",
                remedy: "Specify a different port in \"restapi.listen\".")
        case nil: return await portFinding("REST API's port", port, at: listen.host)
        }
    }

    private func portFinding(_ name: String, _ port: Int, at host: String) async -> PreflightFinding {
        guard let number = UInt16(exactly: port) else {
            return PreflightFinding(name, .failure, "\(port) is not a valid port")
        }
        if await offPool({ SystemInfo.isPortFree(number, at: host) }) { return .ok(name, "\(port) is free") }
        return PreflightFinding(
            name, .failure, "\(port) is already in use by another process",
            remedy: "Run \"ss -ltnp 'sport = :\(port)'\" to identify the process.")
    }
}
