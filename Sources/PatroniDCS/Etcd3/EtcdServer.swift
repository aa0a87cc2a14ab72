// Implements `KeyServer` with etcd's v3 API (DCS-088 to DCS-093).

import Logging
import PatroniClusterModel
import PatroniDCSCore
import PatroniHTTP
import PatroniPorts
import PatroniSupport

/// The etcd v3 implementation of `KeyServer`. It accesses the etcd cluster through etcd's JSON gateway.
struct EtcdServer: KeyServer {
    let dcsType = "etcd3"
    let capabilities = DCSCapabilities.transactions
    let gateway: EtcdGateway
    let path: ClusterPath
    let logger: Logger

    var serverSwitchCount: Int { get async { await gateway.serverSwitchCount } }
    var dcsLeaderTerm: Int { get async { await gateway.leaderChangeCount } }
    let supportsCacheValidation = true

    // MARK: Leases (renewals bypass the Raft log and are forwarded to the server's last known leader)

    func createSession(_ ttl: Duration, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> SessionGrant {
        let seconds = max(1, ttl.wholeSeconds)
        let json = try await gateway.call(
            "lease/grant", ["TTL": .string(String(seconds))], isUrgent: isUrgent, by: deadline
        ).json
        guard let id = json["ID"]?.int64FromNumberOrString else {
            throw DCSError(.protocolViolation, "etcd3: invalid response to a lease request, the lease ID is missing")
        }
        return SessionGrant(
            id: String(id), validity: .seconds(json["TTL"]?.int64FromNumberOrString ?? Int64(seconds)), revision: nil)
    }

    func renewSession(
        _ id: String, isUrgent: Bool, by deadline: Moment
    ) async throws(DCSError) -> SessionGrant? {
        let response = try await gateway.call("lease/keepalive", ["ID": .string(id)], isUrgent: isUrgent, by: deadline)
        let result = response.json["result"]
        guard let seconds = result?["TTL"]?.int64FromNumberOrString, seconds > 0 else { return nil }
        return SessionGrant(id: id, validity: .seconds(seconds), revision: EtcdHeader(result?["header"])?.revision)
    }

    // MARK: Reading

    func read(isNewest: Bool, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> KeySnapshot {
        let request = EtcdRequest.readAllKeys(under: path, isSerializable: !isNewest)
        let json = try await gateway.call("kv/range", request, isUrgent: isUrgent, by: deadline).json
        guard let header = EtcdHeader(json["header"]) else {
            throw DCSError(.protocolViolation, "etcd3: invalid response, the header is missing")
        }
        var keys: [String: StoredKey] = [:]
        for entry in json["kvs"]?.array ?? [] {
            guard let key = EtcdKey(entry), let name = path.relative(key.path) else { continue }
            keys[name] = key.stored
        }
        return KeySnapshot(keys: keys, revision: header.revision)
    }

    /// Checks whether any key changed after `revision`. The read is linearizable, so an etcd server that has lost
    /// quorum cannot serve it.
    func checkForChanges(after revision: Int64, isUrgent: Bool, by deadline: Moment) async throws(DCSError)
        -> KeyChangeCheck
    {
        let request = EtcdRequest.checkForChanges(under: path, afterRevision: revision)
        let json = try await gateway.call("kv/range", request, isUrgent: isUrgent, by: deadline).json
        return KeyChangeCheck(
            hasNewerKeys: json["kvs"]?.array?.isEmpty == false, count: Int(json["count"]?.int64FromNumberOrString ?? 0),
            revision: EtcdHeader(json["header"])?.revision ?? 0)
    }

    // MARK: Writing

    func write(_ write: KeyWrite, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> KeyWriteResult {
        // One operation without a condition needs no transaction.
        if write.condition == .always, write.operations.count == 1, let only = write.operations.first {
            let isPut = if case .put = only { true } else { false }
            let response = try await gateway.call(
                isPut ? "kv/put" : "kv/deleterange", requestBody(for: only), isUrgent: isUrgent, by: deadline)
            if response.isLeaseLost { return .sessionLost }
            let revision = EtcdHeader(response.json["header"])?.revision ?? 0
            return .applied(
                revision: revision, hasChanged: isPut || response.json["deleted"]?.int64FromNumberOrString ?? 0 > 0)
        }
        let key = path.absolute(write.conditionKey)
        let request = EtcdRequest.transaction(
            if: EtcdRequest.compare(key, write.condition), then: write.operations.map(transactionOperation),
            otherwise: ["request_range": .object(EtcdRequest.key(key))])
        let response = try await gateway.call("kv/txn", request, isUrgent: isUrgent, by: deadline)
        if response.isLeaseLost { return .sessionLost }
        let result = EtcdTransactionResult(response.json)
        if result.succeeded { return .applied(revision: result.revision, hasChanged: true) }
        let found = result.existingKey.map { ExistingKey($0.stored, creationRevision: $0.creationRevision) }
        return .conditionFailed(found, wasRepeated: response.wasRepeated)
    }

    private func requestBody(for operation: KeyWrite.Operation) -> JSONObject {
        switch operation {
        case .put(let key, let value, let session): EtcdRequest.put(path.absolute(key), value: value, lease: session)
        case .delete(let key): EtcdRequest.key(path.absolute(key))
        case .deleteAll: EtcdRequest.keyRange(under: path)
        }
    }

    private func transactionOperation(for operation: KeyWrite.Operation) -> JSONObject {
        if case .put = operation { return ["request_put": .object(requestBody(for: operation))] }
        return ["request_delete_range": .object(requestBody(for: operation))]
    }

    // MARK: Watching

    func watch(
        from revision: Int64, attempt: Int, by deadline: Moment, _ take: (KeyWatchMessage) -> Bool
    ) async throws(DCSError) {
        let stream = try await gateway.openStream(
            "watch", EtcdRequest.watch(path, from: revision), offset: attempt, headBy: deadline)
        var reader = EtcdWatchReader(path)
        do throws(HTTPFailure) {
            try await stream.forEach { bytes in
                reader.feed(bytes).allSatisfy { take(self.translate($0, from: revision)) }
            }
        } catch {
            throw DCSError(.unreachable, "etcd3 \(error)")
        }
        // Process a final line without a newline. etcd sends one when it responds with an error instead of a stream.
        for message in reader.finish() where !take(translate(message, from: revision)) { return }
    }

    private func translate(_ message: EtcdWatchMessage, from revision: Int64) -> KeyWatchMessage {
        switch message {
        // The server is behind the last known revision, so the watch would report nothing until the server catches up.
        case .created(let reached) where reached > 0 && reached < revision - 1:
            return .ended(
                reason: "the etcd revision has decreased from \(revision - 1) to \(reached)", isCompacted: true)
        case .created: return .established
        case .noChangesYet: return .noChangesYet
        case .events(let events): return .events(events)
        case .ended(let reason, let isCompacted):
            if reason.contains("permission denied") || reason.contains("auth token") { discardToken() }
            return .ended(reason: reason, isCompacted: isCompacted)
        case .refused(let refusal):
            if refusal.requiresNewToken { discardToken() }
            return .ended(reason: refusal.message, isCompacted: refusal.isCompacted)
        case .malformed(let text):
            logger.warning("etcd3: received an invalid watch message: \(text)")
            return .ended(reason: "received an invalid message", isCompacted: false)
        }
    }

    private func discardToken() {
        Task { await gateway.discardToken() }
    }

    // MARK: Lifecycle

    func applyTimings(_ timings: DCSTimings) async { await gateway.applyTimings(timings) }
    func close() async { await gateway.close() }
}
