// Implements `KeyServer` with ZooKeeper, using the same nodes as Patroni (DCS-129 to DCS-142).

import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class ZooKeeperServer: KeyServer {
    let kind = "zookeeper"
    let abilities = StoreAbilities.transactions
    let provesCopies = false
    /// Constant, because this backend does not track the leader of its servers.
    let term = 0
    let gateway: ZooKeeperGateway
    private let time: any TimeSource
    /// The path of the cluster's node, without a trailing slash.
    let folder: String

    /// The nodes that have children instead of a value.
    private static let folders = [ClusterKey.members, ClusterKey.leaderOptime].map { String($0.prefix { $0 != "/" }) }

    init(_ gateway: ZooKeeperGateway, root: String, path: ClusterPath, time: any TimeSource) {
        self.gateway = gateway
        self.time = time
        folder = root + path.prefix.dropLast()
    }

    var generation: Int { get async { await gateway.generation } }

    func makeSession(_ ttl: Duration, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> SessionGrant {
        try await gateway.makeSession(ttl, isUrgent: isUrgent, by: deadline)
    }

    func renewSession(
        _ id: String, isUrgent: Bool, by deadline: Moment
    ) async throws(StoreFailure) -> SessionGrant? {
        try await gateway.renewSession(id, isUrgent: isUrgent, by: deadline)
    }

    // MARK: Reading

    func read(isNewest: Bool, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> KeyReading {
        // A check that changes nothing is still a transaction, even if the node does not exist. A quorum has therefore
        // agreed to it, and the responding server has caught up with it. It uses the cluster directory, because access
        // to other nodes might be denied.
        let first: ZooKeeperRequest =
            isNewest ? .change([.check(folder, version: ZooKeeperChange.anyVersion)]) : .state(folder)
        return try await read(first, watch: false) { requests throws(StoreFailure) in
            try await ask(requests, isUrgent: isUrgent, by: deadline)
        }
    }

    func ask(
        _ requests: [ZooKeeperRequest], isUrgent: Bool, by deadline: Moment
    ) async throws(StoreFailure) -> [ZooKeeperAnswer] {
        let answers = try await gateway.ask(requests, isUrgent: isUrgent, by: deadline).value
        guard let answers else { throw StoreFailure(.unavailable, "zookeeper: the session has ended") }
        return answers
    }

    /// Reads a consistent snapshot. ZooKeeper reads one node at a time, so the read is repeated if any node has changed
    /// since the first response.
    private func read(
        _ first: ZooKeeperRequest, watch: Bool,
        _ ask: ([ZooKeeperRequest]) async throws(StoreFailure) -> [ZooKeeperAnswer]
    ) async throws(StoreFailure) -> KeyReading {
        let ownLists = ["", "/" + Self.folders[0], "/" + Self.folders[1]]
        while true {
            var lists = ownLists
            var answers = try await ask([first] + lists.map { .children(folder + $0, watch: watch) })
            let revision = answers[0].revision
            // If all groups of a Citus cluster are read, each group is a directory with the same keys.
            let groups = answers[1].children.filter { CitusGroup.number($0) != nil }
            if !groups.isEmpty {
                let more = groups.flatMap { group in ownLists.map { "/\(group)\($0)" } }
                answers += try await ask(more.map { .children(folder + $0, watch: watch) })
                lists += more
            }
            var names: [String] = []
            for (list, answer) in zip(lists, answers.dropFirst()) {
                let keys = answer.children.filter {
                    !Self.folders.contains($0) && !(list.isEmpty && groups.contains($0))
                }
                names += keys.map { "\(list)/\($0)" }
            }
            let values = names.isEmpty ? [] : try await ask(names.map { .value(folder + $0, watch: watch) })
            let isOneMoment =
                answers.dropFirst().allSatisfy { $0.state?.childrenChanged ?? 0 <= revision }
                && values.allSatisfy { $0.state?.written ?? .max <= revision }
            guard isOneMoment else { continue }
            var keys: [String: StoredKey] = [:]
            for (name, answer) in zip(names, values) { keys[String(name.dropFirst())] = FoundKey(answer)?.stored }
            return KeyReading(keys: keys, revision: revision)
        }
    }

    // MARK: Watching

    /// Uses a separate connection, because the one that holds the session is replaced at each renewal.
    func watch(
        from revision: Int64, attempt: Int, by deadline: Moment, _ take: (KeyMessage) -> Bool
    ) async throws(StoreFailure) {
        let connection = try await gateway.another(attempt: attempt, by: deadline)
        let patience = connection.session.validity / 3
        // Send periodic requests, because a host that is down does not close its connections, and an idle session
        // expires.
        let asking = Task { [time, folder] in
            while !Task.isCancelled, !connection.hasEnded {
                await time.sleep(until: time.now + patience)
                if Task.isCancelled { return }
                _ = try? await connection.ask([.state(folder)], by: time.now + patience)
            }
        }
        defer {
            asking.cancel()
            Task { [time] in await connection.leave(by: time.now + .seconds(1)) }
        }
        func look() async throws(StoreFailure) -> KeyReading {
            try await read(.state(folder, watch: true), watch: true) { requests throws(StoreFailure) in
                do throws(RequestFailure) { return try await connection.ask(requests, by: time.now + patience) } catch {
                    throw error.failure
                }
            }
        }
        let first = try await look()
        guard take(.created), take(.state(first)) else { return }
        // One event can represent many changes, so all keys are read again.
        for await _ in connection.events {
            guard take(.state(try await look())) else { return }
        }
        throw StoreFailure(.unreachable, "zookeeper: the watch's connection has ended")
    }

    // MARK: Lifecycle

    func use(_ timings: StoreTimings) async {}
    func close() async { await gateway.close() }
}

extension FoundKey {
    init?(_ answer: ZooKeeperAnswer) {
        guard let state = answer.state else { return nil }
        let session = state.owner == 0 ? nil : ZooKeeperSession.id(state.owner)
        self.init(
            StoredKey(value: answer.value, version: KeyVersion(state.written), session: session),
            created: state.created)
    }
}
