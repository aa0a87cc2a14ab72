// Implements `KeyServer` with ZooKeeper, using the same nodes as Patroni (DCS-129 to DCS-142).

import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class ZooKeeperServer: KeyServer {
    let dcsType = "zookeeper"
    let capabilities = DCSCapabilities.transactions
    let supportsCacheValidation = false
    /// Always zero, because this backend does not track leader elections among the ZooKeeper servers.
    let dcsLeaderTerm = 0
    let gateway: ZooKeeperGateway
    private let time: any TimeSource
    /// The path of the cluster's node, without a trailing slash.
    let clusterNodePath: String

    /// The nodes that have children instead of a value.
    private static let subdirectoryNames = [ClusterKey.members, ClusterKey.leaderOptime].map {
        String($0.prefix { $0 != "/" })
    }

    init(_ gateway: ZooKeeperGateway, root: String, path: ClusterPath, time: any TimeSource) {
        self.gateway = gateway
        self.time = time
        clusterNodePath = root + path.prefix.dropLast()
    }

    var serverSwitchCount: Int { get async { await gateway.serverSwitchCount } }

    func createSession(_ ttl: Duration, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> SessionGrant {
        try await gateway.createSession(ttl, isUrgent: isUrgent, by: deadline)
    }

    func renewSession(
        _ id: String, isUrgent: Bool, by deadline: Moment
    ) async throws(DCSError) -> SessionGrant? {
        try await gateway.renewSession(id, isUrgent: isUrgent, by: deadline)
    }

    // MARK: Reading

    func read(isNewest: Bool, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> KeySnapshot {
        // For a quorum read, first send a transaction that only checks a node. Every transaction goes through a quorum,
        // even a failing one, so the server is up to date afterwards. The transaction checks the cluster directory,
        // because access to other nodes might be denied.
        let first: ZooKeeperRequest =
            isNewest
            ? .transaction([.checkVersion(clusterNodePath, version: ZooKeeperChange.anyVersion)])
            : .getMetadata(clusterNodePath)
        return try await read(first, watch: false) { requests throws(DCSError) in
            try await send(requests, isUrgent: isUrgent, by: deadline)
        }
    }

    func send(
        _ requests: [ZooKeeperRequest], isUrgent: Bool, by deadline: Moment
    ) async throws(DCSError) -> [ZooKeeperResponse] {
        let responses = try await gateway.send(requests, isUrgent: isUrgent, by: deadline).value
        guard let responses else { throw DCSError(.unavailable, "zookeeper: the session has expired") }
        return responses
    }

    /// Reads a consistent snapshot. ZooKeeper reads one node at a time, so the read is repeated if any node has changed
    /// since the first response.
    private func read(
        _ first: ZooKeeperRequest, watch: Bool,
        _ ask: ([ZooKeeperRequest]) async throws(DCSError) -> [ZooKeeperResponse]
    ) async throws(DCSError) -> KeySnapshot {
        let ownLists = ["", "/" + Self.subdirectoryNames[0], "/" + Self.subdirectoryNames[1]]
        while true {
            var lists = ownLists
            var responses = try await ask([first] + lists.map { .getChildren(clusterNodePath + $0, watch: watch) })
            let revision = responses[0].revision
            // If all groups of a Citus cluster are read, each group is a directory with the same keys.
            let groups = responses[1].children.filter { CitusGroup.parseGroupNumber($0) != nil }
            if !groups.isEmpty {
                let more = groups.flatMap { group in ownLists.map { "/\(group)\($0)" } }
                responses += try await ask(more.map { .getChildren(clusterNodePath + $0, watch: watch) })
                lists += more
            }
            var names: [String] = []
            for (list, response) in zip(lists, responses.dropFirst()) {
                let keys = response.children.filter {
                    !Self.subdirectoryNames.contains($0) && !(list.isEmpty && groups.contains($0))
                }
                names += keys.map { "\(list)/\($0)" }
            }
            let values = names.isEmpty ? [] : try await ask(names.map { .getValue(clusterNodePath + $0, watch: watch) })
            let isConsistent =
                responses.dropFirst().allSatisfy { $0.nodeMetadata?.childrenChangeZxid ?? 0 <= revision }
                && values.allSatisfy { $0.nodeMetadata?.modificationZxid ?? .max <= revision }
            guard isConsistent else { continue }
            var keys: [String: StoredKey] = [:]
            for (name, response) in zip(names, values) {
                keys[String(name.dropFirst())] = ExistingKey(response)?.stored
            }
            return KeySnapshot(keys: keys, revision: revision)
        }
    }

    // MARK: Watching

    /// Watches the cluster's nodes on a separate connection, because the connection that holds the session is replaced
    /// at each renewal.
    func watch(
        from revision: Int64, attempt: Int, by deadline: Moment, _ take: (KeyWatchMessage) -> Bool
    ) async throws(DCSError) {
        let connection = try await gateway.openSeparateConnection(attempt: attempt, by: deadline)
        let timeout = connection.session.grantedTTL / 3
        // Send periodic keep-alive requests. They prevent the idle session from expiring, and they detect a server host
        // that went down without closing the connection.
        let keepAlive = Task { [time, clusterNodePath] in
            while !Task.isCancelled, !connection.isClosed {
                await time.sleep(until: time.now + timeout)
                if Task.isCancelled { return }
                _ = try? await connection.send([.getMetadata(clusterNodePath)], by: time.now + timeout)
            }
        }
        defer {
            keepAlive.cancel()
            Task { [time] in await connection.closeSession(by: time.now + .seconds(1)) }
        }
        func readAndWatch() async throws(DCSError) -> KeySnapshot {
            try await read(.getMetadata(clusterNodePath, watch: true), watch: true) { requests throws(DCSError) in
                do throws(RequestFailure) { return try await connection.send(requests, by: time.now + timeout) } catch {
                    throw error.failure
                }
            }
        }
        let first = try await readAndWatch()
        guard take(.established), take(.fullSnapshot(first)) else { return }
        // One event can represent many changes, so all keys are read again.
        for await _ in connection.watchEvents {
            guard take(.fullSnapshot(try await readAndWatch())) else { return }
        }
        throw DCSError(.unreachable, "zookeeper: the watch connection was closed")
    }

    // MARK: Lifecycle

    func applyTimings(_ timings: DCSTimings) async {}
    func close() async { await gateway.close() }
}

extension ExistingKey {
    init?(_ response: ZooKeeperResponse) {
        guard let state = response.nodeMetadata else { return nil }
        let session = state.ephemeralOwner == 0 ? nil : ZooKeeperSession.id(state.ephemeralOwner)
        self.init(
            StoredKey(value: response.value, version: KeyVersion(state.modificationZxid), session: session),
            creationRevision: state.creationZxid)
    }
}
