// Checks the node's prerequisites before `init` or `join` changes anything.

import PatroniHTTP
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct SetupPreflight: Sendable {
    let host: Host
    private var layout: NodeLayout { host.layout }

    /// Checks that the binaries are installed, no earlier configuration exists and the ports are free. Also records in
    /// `plan` which existing services must be stopped.
    func check(_ node: NodeRecord, _ plan: inout SetupPlan) async throws(NodeError) {
        try await requireNoExistingMember()
        var ports = node.role == .witness ? [] : [layout.ports.restAPI, layout.ports.joinService]
        if plan.setsUpPooler {
            try await PoolerSetup(host: host).checkPrerequisites()
            ports.append(layout.ports.pooler)
        }
        if node.runsEtcd {
            // patroni-etcd.service requires this path and this user.
            try Self.requireBinaries(["/usr/bin/etcd", "etcdctl"], from: .etcd)
            if let version = await EtcdUpgradePath.installedVersion(host.tools), version.first?.isNumber == true,
                EtcdUpgradePath.isOlder(version, than: "3.4.0")
            {
                throw NodeError(
                    """
                    cannot use etcd \(version): version 3.4 or later is required
                    HINT: Install a later etcd version, or create the cluster in an existing DCS with "patroni init" \
                    and --etcd, --consul or --zookeeper.
                    """)
            }
            guard SystemUser.named(layout.etcdUser) != nil else {
                throw NodeError("user \"\(layout.etcdUser)\" does not exist\n\(Distribution().hint(toInstall: .etcd))")
            }
            guard OwnedFile.isEmptyOrMissing(layout.etcdDataDirectory) else {
                throw NodeError(
                    """
                    etcd data directory "\(layout.etcdDataDirectory)" is not empty
                    HINT: If it is left over from an earlier installation, move it to another location.
                    """)
            }
            plan.stopsUnusedDebianEtcd = try await isUnusedDebianEtcdRunning()
            if !plan.stopsUnusedDebianEtcd { ports += [layout.ports.etcdClients, layout.ports.etcdPeers] }
        }
        for port in ports where await Self.isListening(port, at: node.address) {
            let advice =
                [layout.ports.etcdClients, layout.ports.etcdPeers].contains(port) && node.role == .initialDatabaseNode
            throw NodeError(
                "port \(port) is already in use\nHINT: Find the process with \"ss -ltnp\" and stop it."
                    + (advice ? " To use an existing etcd as the DCS, specify --etcd." : ""))
        }
        guard node.role != .witness, !plan.adoptsExistingServer else { return }
        try await checkDataDirectory(FilePath(plan.postgresSetting("data_dir")))
        plan.existingServer = try await existingServer(on: plan.postgresPort, node)
    }

    /// Throws unless all of `binaries` are installed. Each is a name in `PATH` or an absolute path. The error suggests
    /// installing `package`.
    static func requireBinaries(_ binaries: [String], from package: Distribution.Package) throws(NodeError) {
        guard let missing = binaries.first(where: { SystemInfo.findExecutable($0) == nil }) else { return }
        throw NodeError("could not find executable \"\(missing)\"\n\(Distribution().hint(toInstall: package))")
    }

    /// Returns the directory of the PostgreSQL binaries of the given major version, or of the newest if `version` is
    /// nil.
    func findBinDirectory(version: Int?, given: String?, hint: FilePath? = nil) async throws(NodeError) -> FilePath {
        let usual = version.map { [FilePath("/usr/lib/postgresql/\($0)/bin"), FilePath("/usr/pgsql-\($0)/bin")] } ?? []
        let inPath = SystemInfo.findExecutable("initdb")?.parent
        let newest = BinDirectoryLocator.installedDirectory().flatMap { $0.isEmpty ? inPath : $0 }
        for directory in given.map({ [FilePath($0)] }) ?? usual + [hint, newest].compactMap(\.self) {
            var binaries = PostgresBinaries(binDirectory: directory)
            binaries.commandPrefix = host.toolsAsPostgresUser.commandPrefix
            guard FileReading.exists(directory.appending("initdb")),
                let found = await binaries.majorVersion(by: host.time.now + .seconds(10)), found == version ?? found
            else { continue }
            if let obstacle = OldestSupportedVersion.unsupportedReason(found) { throw NodeError(obstacle) }
            return directory
        }
        let requirement = version.map { " for the cluster's major version \($0)" } ?? ""
        let location = given.map { " in \"\($0)\"" } ?? ""
        throw NodeError(
            """
            could not find the PostgreSQL binaries\(requirement)\(location)
            \(Distribution().hint(toInstall: .postgres(version: version))) Alternatively, specify their directory with \
            --bin-dir.
            """)
    }

    private func requireNoExistingMember() async throws(NodeError) {
        let names = (try? FileReading.entryNames(in: layout.configurationDirectory)) ?? []
        if let file = names.first(where: { $0.hasSuffix(".yml") || $0.hasSuffix(".yaml") }) {
            throw NodeError(
                """
                configuration file "\(layout.configurationDirectory)/\(file)" already exists
                HINT: If the file is not in use, move it to another directory.
                """
            )
        }
        guard OwnedFile.isEmptyOrMissing(layout.certificateDirectory) else {
            throw NodeError(
                """
                certificate directory "\(layout.certificateDirectory)" is not empty
                HINT: If the files are not in use, move them to another directory.
                """)
        }
        if try await host.services.isRunning(Services.agent) {
            throw NodeError("patroni.service is running, so this node is already a member of a cluster")
        }
    }

    private func checkDataDirectory(_ data: FilePath) async throws(NodeError) {
        for directory in [data, data.appendingSuffix(".unfinished")] where !OwnedFile.isEmptyOrMissing(directory) {
            throw NodeError(
                """
                data directory "\(directory)" is not empty
                HINT: Specify another directory with --data-dir, or move the existing one.
                """)
        }
        let parent = data.parent
        if FileStamp.areOnSameFileSystem(data, parent) == false || FileReading.linkTarget(data) != nil {
            throw NodeError(
                """
                data directory "\(data)" is a mount point or a symbolic link
                HINT: Specify a subdirectory of it with --data-dir.
                """)
        }
        // The parent directory must be writable, because the agent writes its flight record (a log of its decisions)
        // next to the data directory.
        if FileReading.exists(parent), try await !host.toolsAsPostgresUser.succeeds(["test", "-w", parent.string]) {
            throw NodeError(
                """
                user "postgres" cannot write to "\(parent)", the parent of the data directory
                HINT: Change its owner with chown, or use --data-dir with a path whose parent directory does not exist \
                yet.
                """)
        }
    }

    private func existingServer(on port: Int, _ node: NodeRecord) async throws(NodeError) -> ExistingServer? {
        let server = try await ExistingServer.debian(on: port, host)
        let advice =
            node.role == .initialDatabaseNode
            ? "Use --adopt to make that server the first member, or --port to run the cluster on another port."
            : "Stop that server, or specify another port with --port."
        if let server, server.isRunning {
            guard (try? await LocalSQLRunner(host: host, port: port).hasNoUserObjects()) == true else {
                throw NodeError(
                    """
                    port \(port) is used by the PostgreSQL server in "\(server.dataDirectory)", which might contain \
                    user data
                    HINT: \(advice)
                    """)
            }
            return server
        }
        for address in ["127.0.0.1", node.address] where await Self.isListening(port, at: address) {
            throw NodeError("port \(port) is already in use (see \"ss -ltnp\")\nHINT: \(advice)")
        }
        return server
    }

    /// Returns whether Debian's default `etcd.service` is running but unused, which means that it has never been
    /// written to and has no peers.
    private func isUnusedDebianEtcdRunning() async throws(NodeError) -> Bool {
        guard try await host.services.isRunning("etcd.service"), let http = try? HTTPTransport(time: host.time) else {
            return false
        }
        func query(_ path: String) async -> JSON? {
            let request = HTTPRequest(.post, "http://127.0.0.1:2379/v3/\(path)", body: Array("{}".utf8))
            return try? await http.send(request, by: host.time.now + .seconds(3)).json
        }
        guard await query("maintenance/status")?["header"]?["revision"] == "1" else { return false }
        return await query("cluster/member/list")?["members"]?.array?.count == 1
    }

    static func isListening(_ port: Int, at address: String) async -> Bool {
        await offPool { PortProbe.probe(address, port, timeout: .seconds(2)) == .accepted }
    }
}
