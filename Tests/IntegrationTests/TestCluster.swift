// A whole cluster of real servers: its store, its members, and the questions tests ask about it.

import Glibc
import PatroniSupport
import TestSupport
import Testing

/// The store that a cluster uses.
enum StoreKind: String, Sendable, CaseIterable, CustomTestStringConvertible {
    case etcd, etcd3, embedded, kubernetes, consul, zookeeper
    /// The stores that Patroni supports, too, and that this machine has.
    static let shared: [StoreKind] =
        [.etcd, .etcd3] + (Consul.program == nil ? [] : [.consul]) + (ZooKeeper.java == nil ? [] : [.zookeeper])
    var testDescription: String { rawValue }
}

/// What differs between the clusters of different tests, as lines of YAML.
struct ClusterOptions: Sendable {
    var dynamic: [String] = ["ttl: 20", "loop_wait: 2", "retry_timeout: 3", "maximum_lag_on_failover: 1048576"]
    var dynamicPostgres: [String] = ["use_pg_rewind: true", "parameters: {wal_keep_size: 64MB}"]
    /// Whole sections, as lines.
    var sections: [String] = []
    /// In section `postgresql`.
    var postgres: [String] = []
    /// In section `bootstrap`.
    var bootstrap: [String] = []
    /// Another cluster's etcd, to share it.
    var etcd: Etcd?
    /// Each member's own way to that etcd: the port of something that passes on what it hears.
    var storePorts: [String: Int] = [:]
    /// Where PostgreSQL's programs are; nil: the lab's.
    var postgresPrograms: String?
    var scope = "batman"
    /// Members are named by this and a number, the first one by this number.
    var prefix = "pg"
    var firstNumber = 0
    /// Variables of the agents and of patronictl.
    var environment: [String: String] = [:]
    /// `data_dir` is relative to the directory in which the agents start.
    var hasRelativeData = false
    /// How many API servers there are, when the store is Kubernetes.
    var apiServers = 1
    /// In section `kubernetes`.
    var kubernetes: [String] = []
}

final class TestCluster: Sendable {
    let scope: String
    let folder: String
    let lab: Lab
    let store: StoreKind
    /// Only on etcd.
    let etcd: Etcd?
    /// Only on Consul.
    let consul: Consul?
    /// Only on ZooKeeper.
    let zookeeper: ZooKeeper?
    /// Only on Kubernetes.
    let api: (any KubernetesAPI)?
    let members: [TestMember]

    private init(
        scope: String, folder: String, lab: Lab, store: StoreKind, etcd: Etcd?, consul: Consul?,
        zookeeper: ZooKeeper?, api: (any KubernetesAPI)?,
        members: [TestMember]
    ) {
        self.scope = scope
        self.folder = folder
        self.lab = lab
        self.store = store
        self.etcd = etcd
        self.consul = consul
        self.zookeeper = zookeeper
        self.api = api
        self.members = members
    }

    // MARK: life

    /// Writes everything a cluster needs; no agent runs yet.
    static func prepare(
        _ store: StoreKind, members: [Implementation], options: ClusterOptions = .init()
    ) async throws -> TestCluster {
        let lab = try await Lab.shared.value
        let folder = try await Shell.check("mktemp -d \(lab.folder)/c.XXXXXX")
        try await Janitor.watch(folder)
        try await Shell.check("chmod 755 \(folder) && chown \(lab.user ?? "$(id -un)"): \(folder)")
        var etcd = options.etcd
        if etcd == nil, [.etcd, .etcd3].contains(store) { etcd = try await Etcd.start(in: folder, lab: lab) }
        let consul = store == .consul ? try await Consul.start(in: folder, lab: lab) : nil
        let zookeeper = store == .zookeeper ? try await ZooKeeper.start(in: folder, lab: lab) : nil
        let api = store == .kubernetes ? try await startAPI(options, count: members.count, folder: folder) : nil
        let cluster = TestCluster(
            scope: options.scope, folder: folder, lab: lab, store: store, etcd: etcd, consul: consul,
            zookeeper: zookeeper, api: api,
            members: members.enumerated().map { offset, implementation in
                let folder = "\(folder)/pg\(offset)"
                return TestMember(
                    "\(options.prefix)\(options.firstNumber + offset)", folder: folder, implementation: implementation,
                    lab: lab,
                    environment: options.environment.merging(
                        api == nil ? [:] : ["KUBECONFIG": "\(folder)/kubeconfig"]
                    ) { $1 })
            })
        for member in cluster.members { try await cluster.writeFiles(of: member, options) }
        return cluster
    }

    func writeFiles(of member: TestMember, _ options: ClusterOptions) async throws {
        let (yaml, user) = (configuration(of: member, options), lab.user ?? "$(id -un)")
        // A running server can remove its files during the search.
        try await Shell.check(
            """
            mkdir -p \(member.folder) && cat > \(member.configurationFile) <<'YAML'
            \(yaml)
            YAML
            find \(member.folder) -ignore_readdir_race ! -user \(user) -exec chown -h \(user): {} +
            """)
        if api != nil { try await writeKubeconfig(of: member) }
    }

    func configuration(of member: TestMember, _ options: ClusterOptions = .init()) -> String {
        let storeSection =
            switch store {
            // As in the sample files that Patroni comes with.
            case .etcd: "etcd: {host: '127.0.0.1:\(etcd?.port ?? 0)'}"
            case .etcd3:
                if let port = options.storePorts[member.name] {
                    "etcd3: {hosts: ['127.0.0.1:\(port)'], use_proxies: true}"
                } else {
                    "etcd3: {hosts: ['127.0.0.1:\(etcd?.port ?? 0)']}"
                }
            case .consul: "consul: {host: '127.0.0.1:\(consul?.port ?? 0)', register_service: true}"
            case .zookeeper: "zookeeper: {hosts: ['127.0.0.1:\(zookeeper?.port ?? 0)']}"
            case .embedded: "embedded: {path: \(folder)/store.db}"
            case .kubernetes: kubernetesSection(options)
            }
        return """
            scope: \(scope)
            name: \(member.name)
            restapi: {listen: '127.0.0.1:\(member.restPort)', connect_address: '127.0.0.1:\(member.restPort)'}
            \(storeSection)
            bootstrap:
              dcs:
            \(options.dynamic.indented(by: 4))
                postgresql:
            \(options.dynamicPostgres.indented(by: 6))
            \(options.bootstrap.indented(by: 2))
              initdb: [{encoding: UTF8}, {locale: C.UTF-8}, data-checksums, no-sync]
              pg_hba:
              - local all all trust
              - host replication replicator 127.0.0.1/32 md5
              - host all all 127.0.0.1/32 md5
            postgresql:
              listen: 127.0.0.1:\(member.postgresPort)
              connect_address: 127.0.0.1:\(member.postgresPort)
              data_dir: \(options.hasRelativeData ? Lab.seenFromHere(member.dataDirectory) : member.dataDirectory)
              bin_dir: \(options.postgresPrograms ?? lab.postgresPrograms)
              pgpass: \(member.folder)/pgpass
              authentication:
                superuser: {username: postgres, password: secret-s}
                replication: {username: replicator, password: secret-r}
                rewind: {username: rewinder, password: secret-w}
              parameters: {unix_socket_directories: \(member.folder), logging_collector: off, shared_buffers: 16MB}
            \(options.postgres.indented(by: 2))
            \(options.sections.joined(separator: "\n"))
            """
    }

    /// A running cluster, by default of three members of this program, the first one leading.
    static func start(
        _ store: StoreKind, members: [Implementation]? = nil, options: ClusterOptions = .init()
    ) async throws -> TestCluster {
        let ours = try await Lab.shared.value.ours
        let cluster = try await prepare(store, members: members ?? [ours, ours, ours], options: options)
        do {
            try cluster.members[0].start()
            try await cluster.waitForLeader(within: .seconds(60))
            for member in cluster.members.dropFirst() { try member.start() }
            try await cluster.becomeHealthy()
        } catch {
            await cluster.tell(of: error)
            throw error
        }
        return cluster
    }

    /// Runs a test on a cluster of its own, and cleans up however it ends; on failure the ends of the agents' logs are printed.
    static func with(
        _ store: StoreKind, members: [Implementation]? = nil, options: ClusterOptions = .init(),
        _ body: (TestCluster) async throws -> Void
    ) async throws {
        let cluster = try await start(store, members: members, options: options)
        try await cluster.runOrRelease(body)
        try await Janitor.release(cluster.folder)
    }

    /// Runs a test on this cluster, and stops the cluster if the test throws.
    func runOrRelease(_ body: (TestCluster) async throws -> Void) async throws {
        do { try await run(body) } catch {
            try await Janitor.release(folder)
            throw error
        }
    }

    /// Runs a test on this cluster; on failure the ends of the agents' logs are printed.
    func run(_ body: (TestCluster) async throws -> Void) async throws {
        do {
            try await body(self)
            try await expectCalm()
            await saveLogs()
        } catch {
            await tell(of: error)
            throw error
        }
    }

    /// Copies the members' logs to the directory that `scripts/side-by-side` keeps after a failure. A failed `#expect` does
    /// not throw, so the logs of every cluster are copied.
    private func saveLogs() async {
        guard let logs = Lab.variable("PATRONI_TEST_LOGS") else { return }
        let test = String((Test.current?.name ?? "").map { $0.isLetter || $0.isNumber ? $0 : "-" }.prefix(100))
        let target = Shell.quoted("\(logs)/\(test).\(folder.split(separator: "/").suffix(2).joined(separator: "."))")
        let copies = members.map { "cp \($0.logFile) \(target)/\(Shell.quoted($0.name)).log" }
        _ = try? await Shell.run("mkdir -p \(target); \(copies.joined(separator: "; "))")
    }

    /// After every test: no loop may have woken itself again and again.
    private func expectCalm() async throws {
        for member in members {
            let found = try await Shell.run("grep -m1 'throttling the HA loop' \(member.logFile)").output
            if !found.isEmpty { throw Spinning(member: member.name, line: found) }
        }
    }

    /// Prints the ends of the members' logs; `PATRONI_TEST_KEEP=1` keeps all files.
    func tell(of error: any Error) async {
        await saveLogs()
        print("---- \(error)\n---- logs of \(folder) (PATRONI_TEST_KEEP=1 keeps them):")
        for member in members {
            let log = (try? await Shell.run("tail -n 40 \(member.logFile)").output) ?? ""
            print("---- \(member.name) (\(member.implementation.name), port \(member.postgresPort)):\n\(log)")
        }
        if Lab.variable("PATRONI_TEST_KEEP") != nil {
            _ = try? await Shell.run("touch \(folder)/keep \(lab.folder)/keep")
        }
    }

    // MARK: questions

    /// What `/cluster` of any answering member says.
    func view() async throws -> [MemberView] {
        for member in members where member.isAgentRunning {
            let answer = try await member.poll("/cluster")
            if answer.status == 200 { return (answer.json["members"]?.array ?? []).compactMap(MemberView.init) }
        }
        throw Missing(what: "member that answers /cluster")
    }

    func member(_ name: String) throws -> TestMember {
        guard let member = members.first(where: { $0.name == name }) else { throw Missing(what: "member \(name)") }
        return member
    }

    /// The member that holds the leader key and accepts writes.
    @discardableResult
    func waitForLeader(
        otherThan former: TestMember? = nil, within limit: Duration = .seconds(40)
    ) async throws -> TestMember {
        let what = "a leader that accepts writes" + (former.map { ", other than \($0.name)" } ?? "")
        return try await eventually(what, within: limit) {
            guard let leader = try await view().first(where: { $0.role == "leader" && $0.state == "running" }),
                leader.name != former?.name
            else { return nil }
            let member = try member(leader.name)
            return await member.isWritable ? member : nil
        }
    }

    func waitForStreaming(_ member: TestMember, within limit: Duration = .seconds(60)) async throws {
        try await eventually("\(member.name) streams", within: limit) {
            let all = try await view()
            let leader = all.first { $0.role == "leader" }
            return all.contains {
                $0.name == member.name && ["replica", "sync_standby", "quorum_standby"].contains($0.role)
                    && $0.state == "streaming"
                    && $0.timeline == leader?.timeline
            } ? true : nil
        }
    }

    func replicas() async throws -> [TestMember] {
        let leader = try await waitForLeader()
        return members.filter { $0.name != leader.name }
    }

    /// Starts members that are down, and waits until there is one leader and all others stream from it.
    func becomeHealthy() async throws {
        etcd?.daemon.send(SIGCONT)
        for member in members where !member.isAgentRunning { try member.start() }
        let leader = try await waitForLeader(within: .seconds(60))
        for member in members where member !== leader { try await waitForStreaming(member) }
    }

    /// Writes one row through the member that accepts writes.
    func write(_ text: String) async throws {
        let conninfo = TestMember.conninfo(
            members.map(\.postgresPort), extra: "target_session_attrs=read-write")
        _ = try await TestMember.sql(text, conninfo: conninfo, lab: lab)
    }

    func key(_ name: String) async throws -> String {
        guard let etcd else { throw Missing(what: "etcd") }
        return try await etcd.get("/service/\(scope)/\(name)")
    }
}

struct Spinning: Error, CustomStringConvertible {
    var member: String
    var line: String
    var description: String { "\(member): \(line)" }
}

/// One entry of `/cluster`.
struct MemberView: Sendable {
    var name: String
    var role: String
    var state: String
    var timeline: Int?
    var isPendingRestart: Bool

    init?(_ json: JSON) {
        guard let object = json.object, let name = object["name"]?.string else { return nil }
        self.name = name
        role = object["role"]?.string ?? ""
        state = object["state"]?.string ?? ""
        timeline = object["timeline"]?.int.map { Int($0) }
        isPendingRestart = object["pending_restart"]?.bool ?? false
    }
}

extension [String] {
    fileprivate func indented(by width: Int) -> String {
        map { String(repeating: " ", count: width) + $0 }.joined(separator: "\n")
    }
}
