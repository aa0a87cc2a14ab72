// Checks the node's prerequisites before `init` or `join` changes anything.

import PatroniHTTP
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct Inspection: Sendable {
    let host: Host
    private var layout: Layout { host.layout }

    /// Checks that the binaries are installed, no earlier configuration exists and the ports are free. Adds the
    /// services that must be stopped to the plan.
    func check(_ machine: MachineRecord, _ plan: inout SetupPlan) async throws(MachineFailure) {
        try await checkEarlierMember()
        var ports = machine.role == .witness ? [] : [layout.ports.restAPI, layout.ports.door]
        if machine.runsEtcd {
            // patroni-etcd.service requires this path and this user.
            try Self.require(["/usr/bin/etcd", "etcdctl"], from: .etcd)
            guard SystemUser.named(layout.etcd) != nil else {
                throw MachineFailure("user \"\(layout.etcd)\" does not exist\n\(Distribution().hint(toInstall: .etcd))")
            }
            guard OwnedFile.isEmpty(layout.etcdData) else {
                throw MachineFailure("\(layout.etcdData) holds data of an earlier etcd: move that folder away first")
            }
            plan.endsIdleEtcd = try await hasIdleEtcd()
            if !plan.endsIdleEtcd { ports += [layout.ports.etcdClients, layout.ports.etcdPeers] }
        }
        for port in ports where await Self.isTaken(port, at: machine.address) {
            let advice = [layout.ports.etcdClients, layout.ports.etcdPeers].contains(port) && machine.role == .founder
            throw MachineFailure(
                "another program listens on port \(port) (ss -ltnp shows it): stop it"
                    + (advice ? ", or use that etcd with --etcd" : ""))
        }
        guard machine.role != .witness, !plan.adopts else { return }
        try await checkDataDirectory(FilePath(plan.postgres("data_dir")))
        plan.resident = try await resident(on: plan.port, machine)
    }

    /// Throws unless `package` or a replacement provides all of `programs`, which are names in `PATH` or absolute paths.
    static func require(_ programs: [String], from package: Distribution.Package) throws(MachineFailure) {
        guard let missing = programs.first(where: { Machine.findProgram($0) == nil }) else { return }
        throw MachineFailure("could not find program \"\(missing)\"\n\(Distribution().hint(toInstall: package))")
    }

    /// Returns the directory of the PostgreSQL binaries of the given major version, or of the newest if `version` is
    /// nil.
    func programs(version: Int?, given: String?, hint: FilePath? = nil) async throws(MachineFailure) -> FilePath {
        let usual = version.map { [FilePath("/usr/lib/postgresql/\($0)/bin"), FilePath("/usr/pgsql-\($0)/bin")] } ?? []
        let inPath = Machine.findProgram("initdb")?.parent
        let newest = ServerPrograms.installedFolder().flatMap { $0.isEmpty ? inPath : $0 }
        for folder in given.map({ [FilePath($0)] }) ?? usual + [hint, newest].compactMap(\.self) {
            var programs = PostgresPrograms(binDirectory: folder)
            programs.prefix = host.asPostgres.prefix
            guard FileReading.exists(folder.appending("initdb")),
                let found = await programs.majorVersion(by: host.time.now + .seconds(10)), found == version ?? found
            else { continue }
            if let obstacle = OldestVersion.obstacle(found) { throw MachineFailure(obstacle) }
            return folder
        }
        throw MachineFailure(
            "could not find the programs of PostgreSQL\(version.map { " \($0), which the cluster runs" } ?? "")"
                + "\(given.map { " in \"\($0)\"" } ?? "")\n\(Distribution().hint(toInstall: .postgres(version: version))) "
                + "Alternatively, specify their directory with --bin-dir.")
    }

    private func checkEarlierMember() async throws(MachineFailure) {
        let names = (try? FileReading.names(in: layout.configuration)) ?? []
        if let file = names.first(where: { $0.hasSuffix(".yml") || $0.hasSuffix(".yaml") }) {
            throw MachineFailure(
                "\(layout.configuration)/\(file) configures a member already: if it is not in use, move it away first")
        }
        guard OwnedFile.isEmpty(layout.certificates) else {
            throw MachineFailure("\(layout.certificates) holds files: if they are not in use, move them away first")
        }
        if try await host.services.isRunning(Services.agent) {
            throw MachineFailure("the service patroni runs on this machine: it is a member of a cluster already")
        }
    }

    private func checkDataDirectory(_ data: FilePath) async throws(MachineFailure) {
        for folder in [data, data.appendingSuffix(".unfinished")] where !OwnedFile.isEmpty(folder) {
            throw MachineFailure(
                "\(folder) is not empty, and stays as it is: name another folder with --data-dir, or move it away")
        }
        let parent = data.parent
        if FileStamp.areOnOneDisk(data, parent) == false || FileReading.link(data) != nil {
            throw MachineFailure("\(data) is a mount point or a link: name a folder below it with --data-dir")
        }
        // The agent writes its flight record next to the data directory.
        if FileReading.exists(parent), try await !host.asPostgres.succeeds(["test", "-w", parent.string]) {
            throw MachineFailure(
                "the user postgres can't write to \(parent): hand it over with chown, or name a folder below a new one "
                    + "with --data-dir")
        }
    }

    private func resident(on port: Int, _ machine: MachineRecord) async throws(MachineFailure) -> ResidentServer? {
        let server = try await ResidentServer.debian(on: port, host)
        let advice =
            machine.role == .founder
            ? "--adopt makes it the cluster's first member, --port leaves it running beside the cluster"
            : "stop it, or choose another --port"
        if let server, server.isRunning {
            guard (try? await LocalSQL(host: host, port: port).isUnused()) == true else {
                throw MachineFailure(
                    "the PostgreSQL server in \(server.dataDirectory) has port \(port), and is in use: \(advice)")
            }
            return server
        }
        for address in ["127.0.0.1", machine.address] where await Self.isTaken(port, at: address) {
            throw MachineFailure("another server listens on port \(port) (ss -ltnp shows it): \(advice)")
        }
        return server
    }

    /// Returns whether the etcd that Debian's package starts on the loopback address is running and unused, with no
    /// writes and no peers.
    private func hasIdleEtcd() async throws(MachineFailure) -> Bool {
        guard try await host.services.isRunning("etcd.service"), let http = try? HTTPTransport(time: host.time) else {
            return false
        }
        func ask(_ path: String) async -> JSON? {
            let request = HTTPRequest(.post, "http://127.0.0.1:2379/v3/\(path)", body: Array("{}".utf8))
            return try? await http.send(request, by: host.time.now + .seconds(3)).json
        }
        guard await ask("maintenance/status")?["header"]?["revision"] == "1" else { return false }
        return await ask("cluster/member/list")?["members"]?.array?.count == 1
    }

    static func isTaken(_ port: Int, at address: String) async -> Bool {
        await offPool { PortProbe.ask(address, port, patience: .seconds(2)) == .accepted }
    }
}
