// etcd's first API as a KeyServer (DCS-062 to DCS-072). Patroni's section `etcd` means it.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// In this API every key has a ttl of its own, and there are no leases for several keys. So a session exists in this process
/// only: it lives as long as all keys that were written under it are renewed in time. Nor are there transactions: keys that
/// belong together are written one after the other.
final class Etcd2Server: KeyServer {
    let kind = "etcd"
    let provesCopies = false
    /// Constant, because this backend does not track the leader of its servers.
    let term = 0
    let abilities: StoreAbilities = []
    let gateway: Etcd2Gateway
    private let path: ClusterPath
    private let time: any TimeSource

    private struct Session {
        /// Nil: there is no session.
        var id: String?
        var ttl = Duration.zero
        /// The keys written under the session, with their values.
        var keys: [String: String] = [:]
        /// Numbers the sessions.
        var count = 0

        mutating func begin(_ ttl: Duration) -> String {
            self = Session(id: "session \(count + 1)", ttl: ttl, count: count + 1)
            return "session \(count)"
        }
    }

    private let state = Mutex(Session())
    private var session: Session { state.withLock { $0 } }
    /// How long a request for changes may wait: proxies and firewalls forget idle connections.
    private static let patience: Duration = .seconds(60)

    init(_ gateway: Etcd2Gateway, path: ClusterPath, time: any TimeSource) {
        self.gateway = gateway
        self.path = path
        self.time = time
    }

    var generation: Int { get async { await gateway.generation } }

    /// `/v2/keys/service/demo/leader`; the folder for the empty key.
    private func address(_ key: String) -> String {
        let full = path.full(key)
        return "keys" + (full.hasSuffix("/") ? String(full.dropLast()) : full).urlEscaped()
    }

    // MARK: sessions

    func makeSession(_ ttl: Duration, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> SessionGrant {
        let validity = Duration.seconds(max(1, ttl.wholeSeconds))
        return SessionGrant(id: state.withLock { $0.begin(validity) }, validity: validity, revision: nil)
    }

    /// Renews every key, the leader key only while it is ours. A refresh wakes no watcher.
    func renewSession(
        _ id: String, isUrgent: Bool, by deadline: Moment
    ) async throws(StoreFailure) -> SessionGrant? {
        let current = session
        guard current.id == id else { return nil }
        for (key, value) in current.keys.sorted(by: { $0.key < $1.key }) {
            var fields = [
                (name: "ttl", value: String(current.ttl.wholeSeconds)), ("refresh", "true"), ("prevExist", "true"),
            ]
            // Only the leader key is compared: no other member writes this member's own key, and its value may be changing
            // right now.
            if key == ClusterKey.leader { fields.append(("prevValue", value)) }
            let answer = try await gateway.call(
                Etcd2Call(method: .put, path: address(key), fields: fields), isUrgent: isUrgent, by: deadline)
            let isAlive = state.withLock { session in
                // An error means nothing when another call of this process has given up or rewritten the key meanwhile.
                guard session.id == id, session.keys[key] == value, answer.code != nil else { return session.id == id }
                session.id = nil
                return false
            }
            if !isAlive { return nil }
        }
        // Every renewal gives its key another version, so a revision would tell of nothing but renewals.
        return SessionGrant(id: id, validity: current.ttl, revision: nil)
    }

    // MARK: reading

    func read(isNewest: Bool, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> KeyReading {
        var fields = [(name: "recursive", value: "true")]
        if isNewest { fields.append(("quorum", "true")) }
        let answer = try await gateway.call(
            Etcd2Call(path: address(""), fields: fields), isUrgent: isUrgent, by: deadline)
        var keys: [String: StoredKey] = [:]
        var folders = answer.isMissing ? [] : [answer.json["node"]].compactMap(\.self)
        while let node = folders.popLast() {
            if node["dir"]?.bool == true {
                folders += node["nodes"]?.array ?? []
            } else if let (key, found) = key(node) {
                keys[key] = found.stored
            }
        }
        return KeyReading(keys: keys, revision: answer.index)
    }

    /// A key with a ttl hangs on a session: on ours, if the value is what we wrote. Its version is the revision that created
    /// it, because each renewal changes the modified index and is no news.
    private func key(_ node: JSON) -> (key: String, found: FoundKey)? {
        guard let name = node["key"]?.string.flatMap(path.relative), let modified = node["modifiedIndex"]?.int else {
            return nil
        }
        let value = node["value"]?.string ?? ""
        let created = node["createdIndex"]?.int ?? modified
        let session = session
        guard node["ttl"] != nil else {
            return (name, FoundKey(StoredKey(value: value, version: KeyVersion(modified)), created: created))
        }
        let owner = session.keys[name] == value ? session.id : "another"
        return (
            name,
            FoundKey(StoredKey(value: value, version: KeyVersion(created), session: owner), created: created)
        )
    }

    // MARK: writing

    /// The key with the condition decides. Its deletion comes last: members that see it find everything else written.
    func write(_ write: KeyWrite, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> KeyWritten {
        func isDecisive(_ operation: KeyWrite.Operation) -> Bool {
            write.condition != .always && operation.key == write.key
        }
        let decisive = write.operations.filter(isDecisive)
        let others = write.operations.filter { !isDecisive($0) }
        let isDeletion = if case .delete? = decisive.first { true } else { false }
        var revision: Int64 = 0
        var hasChanged = false
        let condition = try await condition(write, isUrgent, deadline)
        for operation in isDeletion ? others + decisive : decisive + others {
            if case .put(_, _, let wanted?) = operation, wanted != session.id { return .sessionLost }
            let condition = isDecisive(operation) ? condition : []
            let answer = try await gateway.call(call(operation, condition), isUrgent: isUrgent, by: deadline)
            if answer.code != nil {
                // A missing key counts as deleted, unless the deletion has a condition.
                if condition.isEmpty, answer.isMissing { continue }
                return .refused(try await find(write.key, isUrgent, deadline), wasRepeated: answer.wasRepeated)
            }
            remember(operation)
            hasChanged = true
            revision = max(revision, answer.json["node"]?["modifiedIndex"]?.int ?? answer.index)
        }
        return .done(revision: revision, hasChanged: hasChanged)
    }

    private func condition(
        _ write: KeyWrite, _ isUrgent: Bool, _ deadline: Moment
    ) async throws(StoreFailure) -> [(name: String, value: String)] {
        switch write.condition {
        case .always: return []
        case .absent: return [("prevExist", "false")]
        case .value(let value): return [("prevValue", value)]
        case .version(let version):
            // Zero would match any version; no key has the largest.
            let none = [(name: "prevIndex", value: String(Int64.max))]
            guard let number = version.number, number > 0 else { return none }
            guard write.key == ClusterKey.leader else { return [("prevIndex", String(number))] }
            // The version shown is that of the key's creation; etcd compares that of the last renewal.
            let node = try await node(write.key, isUrgent, deadline)
            guard let node, key(node)?.found.stored.version == version, let last = node["modifiedIndex"]?.int else {
                return none
            }
            return [("prevIndex", String(last))]
        }
    }

    private func call(_ operation: KeyWrite.Operation, _ condition: [(name: String, value: String)]) -> Etcd2Call {
        switch operation {
        case .put(let key, let value, let session):
            let ttl = session == nil ? [] : [("ttl", String(self.session.ttl.wholeSeconds))]
            return Etcd2Call(method: .put, path: address(key), fields: [("value", value)] + ttl + condition)
        case .delete(let key): return Etcd2Call(method: .delete, path: address(key), fields: condition)
        case .deleteAll:
            return Etcd2Call(method: .delete, path: address(""), fields: [("recursive", "true"), ("dir", "true")])
        }
    }

    private func remember(_ operation: KeyWrite.Operation) {
        state.withLock { session in
            switch operation {
            case .put(let key, let value, let wanted): session.keys[key] = wanted == nil ? nil : value
            case .delete(let key): session.keys[key] = nil
            case .deleteAll: session.keys = [:]
            }
        }
    }

    private func node(_ key: String, _ isUrgent: Bool, _ deadline: Moment) async throws(StoreFailure) -> JSON? {
        let call = Etcd2Call(path: address(key), fields: [("quorum", "true")])
        return try await gateway.call(call, isUrgent: isUrgent, by: deadline).json["node"]
    }

    private func find(_ key: String, _ isUrgent: Bool, _ deadline: Moment) async throws(StoreFailure) -> FoundKey? {
        try await node(key, isUrgent, deadline).flatMap(self.key)?.found
    }

    // MARK: news

    func watch(
        from revision: Int64, attempt: Int, by deadline: Moment, _ take: (KeyMessage) -> Bool
    ) async throws(StoreFailure) {
        let first = try await read(isNewest: false, isUrgent: true, by: deadline)
        guard take(.created), take(.state(first)) else { return }
        var next = first.revision + 1
        while !Task.isCancelled {
            let call = Etcd2Call(
                path: address(""), fields: [("recursive", "true"), ("wait", "true"), ("waitIndex", String(next))])
            let asked = time.now
            let answer: Etcd2Answer
            do throws(RequestFailure) {
                answer = try await gateway.ask(call, offset: attempt, by: asked + Self.patience)
            } catch {
                // No change during the whole wait: a server that is gone breaks the connection sooner.
                guard time.now - asked >= Self.patience, take(.progress) else { throw error.failure }
                continue
            }
            // etcd keeps the last thousand events, and other clients have written more since.
            if answer.code == 401 {
                _ = take(.ended(reason: "its history does not reach back", isCompacted: true))
                return
            }
            guard let node = answer.json["node"], node["dir"]?.bool != true, let (key, found) = key(node),
                let modified = node["modifiedIndex"]?.int
            else {
                _ = take(.ended(reason: "the cluster's folder has changed", isCompacted: true))
                return
            }
            let isGone = ["delete", "expire", "compareAndDelete"].contains(answer.json["action"]?.string)
            guard take(.events([KeyEvent(key, modified, isGone ? nil : found.stored)])) else { return }
            next = modified + 1
        }
    }

    // MARK: life

    func use(_ timings: StoreTimings) async {}
    func close() async { await gateway.close() }
}
