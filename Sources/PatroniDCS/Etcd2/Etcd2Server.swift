// Implements `KeyServer` with etcd's v2 API (DCS-062 to DCS-072), which the `etcd` configuration section selects.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// The `KeyServer` for etcd's v2 API, which has a TTL per key but no leases that cover several keys.
///
/// Sessions are therefore emulated in this process: a session is valid as long as all keys written under it are renewed
/// in time. The API has no transactions either, so related keys are written sequentially.
final class Etcd2Server: KeyServer {
    let dcsType = "etcd"
    let supportsCacheValidation = false
    /// Always zero, because this backend does not track leader elections among the etcd servers.
    let dcsLeaderTerm = 0
    let capabilities: DCSCapabilities = []
    let gateway: Etcd2Gateway
    private let path: ClusterPath
    private let time: any TimeSource

    private struct EmulatedSession {
        /// The session ID, or nil if there is no session.
        var id: String?
        var ttl = Duration.zero
        /// The keys written under the session, with their values.
        var keys: [String: String] = [:]
        /// The number of sessions created so far.
        var createdSessionCount = 0

        mutating func begin(_ ttl: Duration) -> String {
            self = EmulatedSession(
                id: "session \(createdSessionCount + 1)", ttl: ttl, createdSessionCount: createdSessionCount + 1)
            return "session \(createdSessionCount)"
        }
    }

    private let state = Mutex(EmulatedSession())
    private var session: EmulatedSession { state.withLock { $0 } }
    /// The timeout of a watch request. A watch cannot wait indefinitely, because proxies and firewalls drop idle
    /// connections.
    private static let watchTimeout: Duration = .seconds(60)

    init(_ gateway: Etcd2Gateway, path: ClusterPath, time: any TimeSource) {
        self.gateway = gateway
        self.path = path
        self.time = time
    }

    var serverSwitchCount: Int { get async { await gateway.serverSwitchCount } }

    /// Returns the request path of a key, as in `/v2/keys/service/demo/leader`. The empty key selects the cluster
    /// directory.
    private func requestPath(_ key: String) -> String {
        let full = path.absolute(key)
        return "keys" + (full.hasSuffix("/") ? String(full.dropLast()) : full).urlEscaped()
    }

    // MARK: Sessions

    func createSession(_ ttl: Duration, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> SessionGrant {
        let validity = Duration.seconds(max(1, ttl.wholeSeconds))
        return SessionGrant(id: state.withLock { $0.begin(validity) }, validity: validity, revision: nil)
    }

    /// Refreshes the TTL of every key in the session. The leader key is refreshed only if it still names this member. A
    /// refresh does not trigger watches.
    func renewSession(
        _ id: String, isUrgent: Bool, by deadline: Moment
    ) async throws(DCSError) -> SessionGrant? {
        let current = session
        guard current.id == id else { return nil }
        for (key, value) in current.keys.sorted(by: { $0.key < $1.key }) {
            var fields = [
                (name: "ttl", value: String(current.ttl.wholeSeconds)), ("refresh", "true"), ("prevExist", "true"),
            ]
            // Refresh the leader key only if its value is unchanged. Refresh the member key unconditionally: no other
            // member writes that key, and this process might be changing its value at the same time.
            if key == ClusterKey.leader { fields.append(("prevValue", value)) }
            let response = try await gateway.call(
                Etcd2Request(method: .put, path: requestPath(key), fields: fields), isUrgent: isUrgent, by: deadline)
            let isAlive = state.withLock { session in
                // Ignore a failed refresh if a concurrent call in this process has released or rewritten the key.
                guard session.id == id, session.keys[key] == value, response.errorCode != nil else {
                    return session.id == id
                }
                session.id = nil
                return false
            }
            if !isAlive { return nil }
        }
        // Return no revision. Every renewal changes the etcd index, so the index cannot show whether any key's value
        // has changed.
        return SessionGrant(id: id, validity: current.ttl, revision: nil)
    }

    // MARK: Reading

    func read(isNewest: Bool, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> KeySnapshot {
        var fields = [(name: "recursive", value: "true")]
        if isNewest { fields.append(("quorum", "true")) }
        let response = try await gateway.call(
            Etcd2Request(path: requestPath(""), fields: fields), isUrgent: isUrgent, by: deadline)
        var keys: [String: StoredKey] = [:]
        var directories = response.isKeyNotFound ? [] : [response.json["node"]].compactMap(\.self)
        while let node = directories.popLast() {
            if node["dir"]?.bool == true {
                directories += node["nodes"]?.array ?? []
            } else if let (key, found) = parseKey(node) {
                keys[key] = found.stored
            }
        }
        return KeySnapshot(keys: keys, revision: response.etcdIndex)
    }

    /// Parses an etcd node into a key. A key with a TTL counts as attached to this client's session if its value is the
    /// one that this client wrote. Keys with a TTL use their creation index as the version, because every renewal
    /// changes their modified index.
    private func parseKey(_ node: JSON) -> (key: String, found: ExistingKey)? {
        guard let name = node["key"]?.string.flatMap(path.relative), let modified = node["modifiedIndex"]?.int else {
            return nil
        }
        let value = node["value"]?.string ?? ""
        let created = node["createdIndex"]?.int ?? modified
        let session = session
        guard node["ttl"] != nil else {
            return (
                name, ExistingKey(StoredKey(value: value, version: KeyVersion(modified)), creationRevision: created)
            )
        }
        let owner = session.keys[name] == value ? session.id : "another"
        return (
            name,
            ExistingKey(
                StoredKey(value: value, version: KeyVersion(created), session: owner), creationRevision: created)
        )
    }

    // MARK: Writing

    /// Applies the operations one by one, because the v2 API has no transactions. The conditional operation determines
    /// the outcome and normally runs first. A conditional deletion runs last instead, so that the other writes are
    /// already visible when members see the deletion.
    func write(_ write: KeyWrite, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> KeyWriteResult {
        func isConditional(_ operation: KeyWrite.Operation) -> Bool {
            write.condition != .always && operation.key == write.conditionKey
        }
        let decisive = write.operations.filter(isConditional)
        let others = write.operations.filter { !isConditional($0) }
        let isDeletion = if case .delete? = decisive.first { true } else { false }
        var revision: Int64 = 0
        var hasChanged = false
        let condition = try await conditionParameters(for: write, isUrgent: isUrgent, by: deadline)
        for operation in isDeletion ? others + decisive : decisive + others {
            if case .put(_, _, let desired?) = operation, desired != session.id { return .sessionLost }
            let condition = isConditional(operation) ? condition : []
            let response = try await gateway.call(
                makeRequest(for: operation, conditionParameters: condition), isUrgent: isUrgent, by: deadline)
            if response.errorCode != nil {
                // A missing key counts as deleted, unless the deletion has a condition.
                if condition.isEmpty, response.isKeyNotFound { continue }
                return .conditionFailed(
                    try await readKey(write.conditionKey, isUrgent, deadline), wasRepeated: response.wasRepeated)
            }
            recordInSession(operation)
            hasChanged = true
            revision = max(revision, response.json["node"]?["modifiedIndex"]?.int ?? response.etcdIndex)
        }
        return .applied(revision: revision, hasChanged: hasChanged)
    }

    private func conditionParameters(
        for write: KeyWrite, isUrgent: Bool, by deadline: Moment
    ) async throws(DCSError) -> [(name: String, value: String)] {
        switch write.condition {
        case .always: return []
        case .keyAbsent: return [("prevExist", "false")]
        case .valueEquals(let value): return [("prevValue", value)]
        case .versionEquals(let version):
            // To make the write fail, require the maximum index, which no key has. A `prevIndex` of zero cannot be
            // used, because it matches any version.
            let none = [(name: "prevIndex", value: String(Int64.max))]
            guard let number = version.number, number > 0 else { return none }
            guard write.conditionKey == ClusterKey.leader else { return [("prevIndex", String(number))] }
            // Look up the leader key's modified index. The version that this client reports is the creation index, but
            // etcd compares the index of the last renewal.
            let node = try await readNode(write.conditionKey, isUrgent: isUrgent, by: deadline)
            guard let node, parseKey(node)?.found.stored.version == version, let last = node["modifiedIndex"]?.int
            else {
                return none
            }
            return [("prevIndex", String(last))]
        }
    }

    private func makeRequest(
        for operation: KeyWrite.Operation, conditionParameters condition: [(name: String, value: String)]
    ) -> Etcd2Request {
        switch operation {
        case .put(let key, let value, let session):
            let ttl = session == nil ? [] : [("ttl", String(self.session.ttl.wholeSeconds))]
            return Etcd2Request(method: .put, path: requestPath(key), fields: [("value", value)] + ttl + condition)
        case .delete(let key): return Etcd2Request(method: .delete, path: requestPath(key), fields: condition)
        case .deleteAll:
            return Etcd2Request(
                method: .delete, path: requestPath(""), fields: [("recursive", "true"), ("dir", "true")])
        }
    }

    private func recordInSession(_ operation: KeyWrite.Operation) {
        state.withLock { session in
            switch operation {
            case .put(let key, let value, let desired): session.keys[key] = desired == nil ? nil : value
            case .delete(let key): session.keys[key] = nil
            case .deleteAll: session.keys = [:]
            }
        }
    }

    private func readNode(_ key: String, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> JSON? {
        let call = Etcd2Request(path: requestPath(key), fields: [("quorum", "true")])
        return try await gateway.call(call, isUrgent: isUrgent, by: deadline).json["node"]
    }

    private func readKey(_ key: String, _ isUrgent: Bool, _ deadline: Moment) async throws(DCSError) -> ExistingKey? {
        try await readNode(key, isUrgent: isUrgent, by: deadline).flatMap(self.parseKey)?.found
    }

    // MARK: Watching

    func watch(
        from revision: Int64, attempt: Int, by deadline: Moment, _ take: (KeyWatchMessage) -> Bool
    ) async throws(DCSError) {
        let first = try await read(isNewest: false, isUrgent: true, by: deadline)
        guard take(.established), take(.fullSnapshot(first)) else { return }
        var next = first.revision + 1
        while !Task.isCancelled {
            let call = Etcd2Request(
                path: requestPath(""), fields: [("recursive", "true"), ("wait", "true"), ("waitIndex", String(next))])
            let sentAt = time.now
            let response: Etcd2Response
            do throws(RequestFailure) {
                response = try await gateway.sendOnce(call, offset: attempt, by: sentAt + Self.watchTimeout)
            } catch {
                // If the request ran until its timeout, no key has changed. A server that is down would have closed the
                // connection sooner.
                guard time.now - sentAt >= Self.watchTimeout, take(.noChangesYet) else { throw error.failure }
                continue
            }
            // The watch has fallen behind: etcd keeps only the last 1000 events, and other clients have written more
            // than that.
            if response.errorCode == 401 {
                _ = take(.ended(reason: "the requested index is no longer in the event history", isCompacted: true))
                return
            }
            guard let node = response.json["node"], node["dir"]?.bool != true, let (key, found) = parseKey(node),
                let modified = node["modifiedIndex"]?.int
            else {
                _ = take(.ended(reason: "the cluster's directory in etcd has changed", isCompacted: true))
                return
            }
            let isGone = ["delete", "expire", "compareAndDelete"].contains(response.json["action"]?.string)
            guard take(.events([KeyEvent(key, modified, isGone ? nil : found.stored)])) else { return }
            next = modified + 1
        }
    }

    // MARK: Lifecycle

    func applyTimings(_ timings: DCSTimings) async {}
    func close() async { await gateway.close() }
}
