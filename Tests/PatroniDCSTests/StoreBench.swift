// What the contract is checked against: a fresh cluster on a real store of each kind.

import CSQLite
import Glibc
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import SystemPackage
import TestSupport
import Testing

@testable import PatroniDCS
@testable import PatroniDCSCore

/// The kinds of store that keep the contract.
enum StoreKind: String, CaseIterable, Sendable {
    case embedded
    /// Its old API.
    case etcd
    case etcd3
    case consul
    case zookeeper
    case configMaps
    case endpoints
    case lease
    /// While members change over from Endpoints to a lease.
    case leaseAndEndpoints

    /// On a real API server only what is kept in it (`make test-kubernetes`).
    static let allCases: [StoreKind] =
        (KubernetesBench.isReal ? [] : installed) + [.configMaps, .endpoints, .lease, .leaseAndEndpoints]

    private static let installed: [StoreKind] =
        [.embedded, .etcd, .etcd3] + (ConsulAgent.program == nil ? [] : [.consul])
        + (ZooKeeperServers.java == nil ? [] : [.zookeeper])

    var isInKubernetes: Bool { ![.embedded, .etcd, .etcd3, .consul, .zookeeper].contains(self) }
    /// Members vanish with the session of their process; in Kubernetes they are pods, and stay.
    var hasSessions: Bool { !isInKubernetes }
}

/// One fresh cluster.
final class StoreBench: Sendable {
    let settings: DCSSettings
    let scope: String
    let time = SystemClock()
    /// Servers of our own, when the test stops them.
    let etcd: EtcdServers?
    private let consul: ConsulAgent?
    let zookeeper: ZooKeeperServers?
    let kubernetes: KubernetesBench?
    private let directory: String?
    private let stretch = Patience.stretch

    init(_ kind: StoreKind, ownServers: Int? = nil) async throws {
        scope = "test-\(SystemClock().now.nanoseconds)"
        consul =
            kind != .consul ? nil : ownServers == nil ? try await ConsulAgent.shared.value : try await ConsulAgent()
        zookeeper =
            if kind != .zookeeper { nil } else if let ownServers {
                try await ZooKeeperServers(count: ownServers)
            } else { try await ZooKeeperServers.shared.value }
        switch kind {
        case .embedded:
            let directory = try temporaryDirectory("store")
            self.directory = directory
            etcd = nil
            kubernetes = nil
            settings = .embedded(EmbeddedStoreSettings(path: FilePath(directory + "/store.db")))
        case .configMaps, .endpoints, .lease, .leaseAndEndpoints:
            directory = nil
            etcd = nil
            let bench = try await KubernetesBench(scope: scope)
            kubernetes = bench
            settings = .kubernetes(
                bench.settings {
                    $0.usesEndpoints = kind == .endpoints || kind == .leaseAndEndpoints
                    if kind == .lease || kind == .leaseAndEndpoints { $0.leaderLockObjectType = .lease }
                    if kind == .leaseAndEndpoints { $0.legacyLockObject = .endpoints }
                })
        case .consul:
            directory = nil
            etcd = nil
            kubernetes = nil
            settings = .consul(try #require(consul).settings)
        case .zookeeper:
            directory = nil
            etcd = nil
            kubernetes = nil
            settings = .zookeeper(try #require(zookeeper).settings)
        case .etcd, .etcd3:
            directory = nil
            kubernetes = nil
            let own = ownServers == nil ? nil : try await EtcdServers(count: ownServers ?? 1)
            etcd = own
            let reached = if let own { own.settings } else { try await EtcdServers.shared.value.settings }
            settings = kind == .etcd ? .etcd(reached) : .etcd3(reached)
        }
    }

    deinit {
        if let directory {
            for end in ["", "-wal", "-shm"] { unlink("\(directory)/store.db\(end)") }
            rmdir(directory)
        }
    }

    /// A store as the member's process would make it. Its ttl is no matter, unless a test wants to see it end.
    func store(
        _ name: MemberName, ttl: Duration = .seconds(120), loopWait: Duration = .seconds(1), isControl: Bool = false,
        group: Int? = nil
    ) async throws -> any DCSClient {
        try await store(name, settings, ttl: ttl, loopWait: loopWait, isControl: isControl, group: group)
    }

    /// All groups of a Citus cluster.
    func groups() throws -> any CitusGroupReader {
        try DCSFactory.makeCitusGroupReader(
            configuration: configuration("administrator", settings, group: 0), time: time,
            logger: Logger(label: "test"),
            environment: try kubernetes?.environment("administrator") ?? [:])
    }

    private func configuration(_ name: MemberName, _ settings: DCSSettings, group: Int?) -> AgentConfiguration {
        let local = Endpoint(host: "127.0.0.1", port: 1)
        var postgres = PostgresSettings(
            listenAddresses: "", port: 1, connectAddress: local, dataDirectory: "", passfile: "")
        postgres.citus = group.map { CitusSettings(group: $0, database: "c") }
        return AgentConfiguration(
            scope: scope, name: name, restAPI: RestAPISettings(listen: local, connectAddress: local),
            postgres: postgres, dcs: settings)
    }

    func store(
        _ name: MemberName, _ settings: DCSSettings, ttl: Duration = .seconds(120), loopWait: Duration = .seconds(1),
        isControl: Bool = false, group: Int? = nil
    ) async throws -> any DCSClient {
        var logger = Logger(label: "test")
        logger.logLevel = .critical
        if let kubernetes, !isControl { try await kubernetes.makePod(name.text, scope: scope, group: group) }
        let store = try DCSFactory.make(
            configuration: configuration(name, settings, group: group), isControlClient: isControl, time: time,
            logger: logger,
            environment: try kubernetes?.environment(isControl ? "administrator" : name.text) ?? [:])
        await store.apply(DCSTimings(ttl: ttl, loopWait: loopWait, retryTimeout: .seconds(5)))
        return store
    }

    /// For what is to succeed: late is better than never.
    func soon(_ seconds: Double = 60) -> Moment { time.now + .seconds(seconds) }

    /// For what takes all the time it is given, or a part of it.
    func briefly(_ seconds: Double) -> Moment { time.now + .seconds(seconds * stretch) }

    /// A ttl that a test waits for, or renews in time.
    func lasting(_ seconds: Double) -> Duration { .seconds((seconds * stretch).rounded(.up)) }

    /// What others have written may be seen a moment later, and a ttl ends some time. False: it was never seen.
    func waitUntil(
        _ store: any DCSClient, file: String = #fileID, line: Int = #line, reads condition: (Cluster) -> Bool
    ) async throws {
        let read = try await eventually(
            "the client reads the change", within: .seconds(100), every: .milliseconds(50), file: file, line: line
        ) { () -> Result<Void, any Error>? in
            do { return condition(try await store.readCluster(by: soon())) ? .success(()) : nil } catch {
                return .failure(error)
            }
        }
        try read.get()
    }

    func pause(_ seconds: Double) async { await time.sleep(until: soon(seconds)) }

    /// Somebody who hears a store's news, from now on: its watch stands as soon as it has heard of what `other` writes.
    func listen(to store: any DCSClient, and other: any DCSClient) async throws -> NewsReader {
        let news = NewsReader(store)
        for number in 0..<100 where !news.news.contains(.configurationKey) {
            _ = await other.writeConfiguration(["listen": .int(Int64(number))], ifVersion: nil, by: soon())
            for _ in 0..<50 where !news.news.contains(.configurationKey) { await pause(0.01) }
        }
        news.clear()
        return news
    }

    /// Makes the store silent until the returned closure is called.
    func silence() throws -> @Sendable () async -> Void {
        if let etcd {
            for number in etcd.servers.indices { etcd.end(number, SIGSTOP) }
            return { for number in etcd.servers.indices { etcd.end(number, SIGCONT) } }
        }
        if let consul {
            consul.end(SIGSTOP)
            return { consul.end(SIGCONT) }
        }
        if let zookeeper {
            for number in zookeeper.endpoints.indices { zookeeper.end(number, SIGSTOP) }
            return { for number in zookeeper.endpoints.indices { zookeeper.end(number, SIGCONT) } }
        }
        if let relay = kubernetes?.relay {
            relay.freeze(true)
            return { relay.freeze(false) }
        }
        guard case .embedded(let file) = settings else {
            throw DCSError(.protocolViolation, "a shared server is not to be stopped")
        }
        let holder = LockHolder()
        try holder.take(file.path.string)
        return { holder.release() }
    }
}

/// Holds SQLite's write lock, as a frozen process would.
private final class LockHolder: Sendable {
    private let executor = LockThread()
    func take(_ path: String) throws { try executor.take(path) }
    func release() { executor.release() }
}

/// One connection, used by one test at a time.
private final class LockThread: @unchecked Sendable {
    private var connection: SQLiteConnection?

    func take(_ path: String) throws {
        let connection = try SQLiteConnection(path: FilePath(path))
        try connection.execute("BEGIN IMMEDIATE")
        self.connection = connection
    }

    func release() {
        try? connection?.execute("ROLLBACK")
        connection = nil
    }
}

extension DCSClient {
    /// Writes any text under a key, as a foreign program might.
    func raw(_ key: String, _ value: String, by deadline: Moment) async -> WriteOutcome {
        switch self {
        case let store as PathBasedDCSClient: await store.put(key, value, if: .always, deadline)
        case let store as KubernetesDCS: await store.raw(key, value, by: deadline)
        default: .conflict
        }
    }
}

extension KubernetesDCS {
    /// As a careless hand might write it with kubectl.
    func raw(_ key: String, _ value: String, by deadline: Moment) async -> WriteOutcome {
        switch key {
        case "config", "history", "initialize":
            await write(names.configurationObjectName, [KubernetesMetadataEntry(key, value)], if: .always, by: deadline)
        case "failover":
            await write(names.failoverObjectName, [KubernetesMetadataEntry("leader", value)], if: .always, by: deadline)
        case "sync":
            await write(names.syncObjectName, [KubernetesMetadataEntry("quorum", value)], if: .always, by: deadline)
        case "status", "failsafe":
            await annotateLeaderObjects(
                [KubernetesMetadataEntry(key == "status" ? "optime" : key, value)], by: deadline)
        default: .written(nil)
        }
    }
}

/// Collects a store's news.
final class NewsReader: Sendable {
    private let heard = Mutex<[DCSChange]>([])
    private let task = Mutex<Task<Void, Never>?>(nil)

    init(_ store: any DCSClient) {
        let changes = store.changes
        let reading = Task { [weak self] in
            for await change in changes { self?.heard.withLock { $0.append(change) } }
        }
        task.withLock { $0 = reading }
    }

    deinit { task.withLock { $0?.cancel() } }

    var news: [DCSChange] { heard.withLock { $0 } }
    func clear() { heard.withLock { $0 = [] } }

    /// Waits until `change` was heard of.
    func wait(for change: DCSChange, within seconds: Double = 100, file: String = #fileID, line: Int = #line)
        async throws
    {
        try await eventually("\(change)", within: .seconds(seconds), every: .milliseconds(5), file: file, line: line) {
            news.contains(change)
        }
    }
}
