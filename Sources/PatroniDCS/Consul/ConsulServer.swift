// Implements `KeyServer` with Consul sessions, transactions and blocking queries (DCS-111 to DCS-125).

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// The Consul implementation of `KeyServer`. It uses the same Consul keys and locks as Patroni.
final class ConsulServer: KeyServer {
    let dcsType = "consul"
    let capabilities = DCSCapabilities.transactions
    let supportsCacheValidation = false
    /// Always zero, because this backend does not track leader elections among the Consul servers.
    let dcsLeaderTerm = 0
    let gateway: ConsulGateway
    let service: ConsulService?
    private let path: ClusterPath
    private let member: MemberName
    private let sessionName: String
    private let logger: Logger
    private let time: any TimeSource
    /// The minimum session TTL that the Consul servers accept. The value is zero until the servers reject a TTL as too
    /// short.
    private let minimumSessionTTL = Mutex(Duration.zero)

    /// How long a blocking query waits for changes. A silently broken connection is detected only after this time.
    private static let watchTimeout: Duration = .seconds(10)

    init(
        _ gateway: ConsulGateway, _ cluster: ClusterID, member: MemberName, isControl: Bool, time: any TimeSource,
        logger: Logger
    ) {
        self.gateway = gateway
        self.member = member
        self.time = time
        self.logger = logger
        path = ClusterPath(cluster)
        sessionName = "\(cluster.scope)-\(member)"
        service =
            isControl ? nil : ConsulService(gateway, scope: cluster.scope, member: member, time: time, logger: logger)
    }

    /// Always zero. This client never switches servers itself, because the local Consul agent chooses the Consul
    /// server.
    var serverSwitchCount: Int { get async { 0 } }

    /// The key's path without the leading slash (DCS-111).
    private func fullPath(_ key: String) -> String { String(path.absolute(key).dropFirst()) }

    // MARK: Sessions

    /// The ratio of a Consul session's actual lifetime to its requested TTL. Consul documents a factor between one and
    /// two, but its servers always use exactly two (`SessionTTLMultiplier`). Like Patroni, this client therefore
    /// requests half of `ttl` (DCS-195). With an assumed factor of one, the lease would be too short to survive a DCS
    /// outage of `retry_timeout`.
    private static let sessionTTLMultiplier = 2

    func createSession(_ ttl: Duration, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> SessionGrant {
        var sessionTTL = max(ttl / Self.sessionTTLMultiplier, minimumSessionTTL.withLock { $0 })
        let checks = await gateway.settings.sessionHealthChecks
        while true {
            let body: JSON = [
                "Name": .string(sessionName), "Checks": .array(checks.map(JSON.string)), "LockDelay": "0.001s",
                "Behavior": "delete", "TTL": .string("\(sessionTTL.inNanoseconds / 1_000_000)ms"),
            ]
            let response = try await gateway.call(
                ConsulRequest(method: .put, path: "session/create", body: body), isUrgent: isUrgent, by: deadline)
            if let id = response.json["ID"]?.string {
                service?.setSessionTTL(sessionTTL)
                return SessionGrant(id: id, validity: sessionTTL * Self.sessionTTLMultiplier, revision: nil)
            }
            guard let minimum = Self.minimumSessionTTL(in: response.bodyExcerpt), minimum > sessionTTL else {
                throw DCSError(.protocolViolation, "consul: could not create a session: \(response.bodyExcerpt)")
            }
            logger.warning(
                """
                consul: the Consul servers require a session TTL of at least \(minimum), so a failover can take up to \
                \(minimum * 2) (Consul expires a session after twice its TTL)
                """
            )
            minimumSessionTTL.withLock { $0 = minimum }
            sessionTTL = minimum
        }
    }

    /// Parses the minimum TTL from an error such as `Invalid Session TTL '5000000000', must be between [10s=24h0m0s]`.
    static func minimumSessionTTL(in text: String) -> Duration? {
        guard let start = text.firstIndex(of: "["), let end = text[start...].firstIndex(of: "=") else { return nil }
        return GoDuration.parse(text[text.index(after: start)..<end])
    }

    func renewSession(
        _ id: String, isUrgent: Bool, by deadline: Moment
    ) async throws(DCSError) -> SessionGrant? {
        let response = try await gateway.call(
            ConsulRequest(method: .put, path: "session/renew/\(id)"), isUrgent: isUrgent, by: deadline)
        guard response.status == 200, let session = response.json.array?.first else { return nil }
        guard let sessionTTL = session["TTL"]?.string.flatMap(GoDuration.parse) else {
            throw DCSError(
                .protocolViolation, "consul: invalid response, the session has no TTL: \(response.bodyExcerpt)")
        }
        service?.verifyRegistration()
        return SessionGrant(id: id, validity: sessionTTL * Self.sessionTTLMultiplier, revision: nil)
    }

    // MARK: Reading

    func read(isNewest: Bool, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> KeySnapshot {
        let call = await readRequest(isNewest ? .consistent : gateway.settings.consistency)
        return try snapshot(in: try await gateway.call(call, isUrgent: isUrgent, by: deadline).value)
    }

    private func readRequest(_ consistency: ConsulSettings.Consistency, after index: Int64? = nil) -> ConsulRequest {
        var call = ConsulRequest(path: "kv/" + fullPath("").urlEscaped(), query: ["recurse=1"])
        if consistency != .default { call.query.append("\(consistency.rawValue)=1") }
        if let index { call.query += ["index=\(index)", "wait=\(Self.watchTimeout.wholeSeconds)s"] }
        return call
    }

    private func snapshot(in response: ConsulResponse) throws(DCSError) -> KeySnapshot {
        guard let index = response.consulIndex else {
            throw DCSError(.protocolViolation, "consul: invalid response, the X-Consul-Index header is missing")
        }
        var keys: [String: StoredKey] = [:]
        for entry in response.status == 404 ? [] : response.json.array ?? [] {
            guard let key = ConsulKey(entry), let name = path.relative("/" + key.path) else { continue }
            keys[name] = key.entry.stored
        }
        return KeySnapshot(keys: keys, revision: index)
    }

    private func readKey(_ key: String, _ isUrgent: Bool, _ deadline: Moment) async throws(DCSError) -> ExistingKey? {
        let call = ConsulRequest(path: "kv/" + fullPath(key).urlEscaped(), query: ["consistent=1"])
        let response = try await gateway.call(call, isUrgent: isUrgent, by: deadline)
        return response.json.array?.first.flatMap(ConsulKey.init)?.entry
    }

    // MARK: Writing

    func write(_ write: KeyWrite, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> KeyWriteResult {
        var takesLocks = false
        var wasRepeated = false
        while true {
            var condition = write.condition
            // Consul transactions cannot compare values. Read the key and compare its value here, then make the
            // transaction conditional on the version that was read.
            if case .valueEquals(let value) = condition {
                let found = try await readKey(write.conditionKey, isUrgent, deadline)
                guard let found, found.stored.value == value else {
                    return .conditionFailed(found, wasRepeated: wasRepeated)
                }
                condition = .versionEquals(found.stored.version)
            }
            guard let check = self.checkOperations(for: condition, onKey: write.conditionKey) else {
                return .conditionFailed(
                    try await readKey(write.conditionKey, isUrgent, deadline), wasRepeated: wasRepeated)
            }
            let operations =
                check + write.operations.flatMap { self.consulOperations(for: $0, breakingLocks: takesLocks) }
            let response = try await sendTransaction(operations, isUrgent: isUrgent, by: deadline)
            wasRepeated = wasRepeated || response.wasRepeated
            switch ConsulTransactionResult(response.value) {
            case .committed(let keys):
                let written =
                    try await keys + unlockSessionlessKeys(keys, writtenBy: write, isUrgent: isUrgent, by: deadline)
                updateService(write)
                // The response to a deletion contains no index.
                var revision = written.compactMap(\.entry.stored.version.number).max()
                if revision == nil { revision = await readLatestConsulIndex(by: deadline) }
                return .applied(revision: revision ?? 0, hasChanged: true)
            case .sessionLost: return .sessionLost
            case .permissionDenied(let reason): throw await gateway.accessDenied(reason)
            // Another session has locked the key, but the write's condition holds, so retry and break that Consul lock.
            // The other session is either an earlier session of this member or the session of the leader being
            // replaced.
            case .lockedByOtherSession where !takesLocks: takesLocks = true
            case .blockedByLockDelay where time.now < deadline: await time.sleep(until: time.now + .milliseconds(5))
            // The key might have changed since its value was compared, so compare it again.
            case .conditionFailed where write.condition.comparesValue && time.now < deadline: continue
            case .conditionFailed, .lockedByOtherSession, .blockedByLockDelay:
                return .conditionFailed(
                    try await readKey(write.conditionKey, isUrgent, deadline), wasRepeated: wasRepeated)
            }
        }
    }

    private func sendTransaction(
        _ operations: [ConsulOperation], isUrgent: Bool, by deadline: Moment
    ) async throws(DCSError) -> RetriedResponse<ConsulResponse> {
        let call = ConsulRequest(method: .put, path: "txn", body: .array(operations.map(\.json)))
        return try await gateway.call(call, isUrgent: isUrgent, by: deadline)
    }

    /// Returns the operations that check the condition, or nil if the condition can never hold.
    private func checkOperations(for condition: WriteCondition, onKey key: String) -> [ConsulOperation]? {
        switch condition {
        case .always, .valueEquals: []
        case .keyAbsent: [.checkAbsent(fullPath(key))]
        case .versionEquals(let version):
            version.number.flatMap { $0 > 0 ? [.checkVersion(of: fullPath(key), is: $0)] : nil }
        }
    }

    private func consulOperations(for operation: KeyWrite.Operation, breakingLocks takesLocks: Bool)
        -> [ConsulOperation]
    {
        switch operation {
        case .put(let key, let value, nil): [.set(fullPath(key), to: value, at: time.now)]
        case .put(let key, let value, let session?):
            (takesLocks ? [.delete(fullPath(key))] : []) + [
                .setAndLock(fullPath(key), to: value, session: session, at: time.now)
            ]
        case .delete(let key): [.delete(fullPath(key))]
        case .deleteAll: [.deleteAll(below: fullPath(""))]
        }
    }

    /// Detaches keys from their old Consul session if they were just written without a session. Consul's `set` keeps an
    /// existing lock, so the keys would otherwise be deleted when the old session ends.
    private func unlockSessionlessKeys(
        _ keys: [ConsulKey], writtenBy write: KeyWrite, isUrgent: Bool, by deadline: Moment
    ) async throws(DCSError) -> [ConsulKey] {
        var operations: [ConsulOperation] = []
        for case .put(let key, let value, nil) in write.operations {
            guard let session = keys.first(where: { $0.path == fullPath(key) })?.entry.stored.session else { continue }
            operations.append(.setAndUnlock(fullPath(key), to: value, session: session, at: time.now))
        }
        if operations.isEmpty { return [] }
        guard
            case .committed(let keys) = ConsulTransactionResult(
                try await sendTransaction(operations, isUrgent: isUrgent, by: deadline).value)
        else {
            throw DCSError(
                .unavailable,
                "consul: could not write key \"\(write.conditionKey)\": it is still locked by an expired session")
        }
        return keys
    }

    private func readLatestConsulIndex(by deadline: Moment) async -> Int64? {
        let call = ConsulRequest(path: "kv/" + fullPath("").urlEscaped(), query: ["keys=1", "consistent=1"])
        return (try? await gateway.call(call, by: deadline))?.consulIndex
    }

    /// Updates the Consul service if the write includes this member's key.
    private func updateService(_ write: KeyWrite) {
        guard let service else { return }
        for case .put(ClusterKey.member(member), let value, _) in write.operations {
            service.updateRegistration(memberKeyValue: value)
        }
    }

    // MARK: Watching

    func watch(
        from revision: Int64, attempt: Int, by deadline: Moment, _ take: (KeyWatchMessage) -> Bool
    ) async throws(DCSError) {
        var known = try await read(isNewest: false, isUrgent: true, by: deadline)
        guard take(.established), take(.fullSnapshot(known)) else { return }
        while !Task.isCancelled {
            let call = await readRequest(gateway.settings.consistency, after: known.revision)
            let response: ConsulResponse
            do throws(RequestFailure) {
                // Consul adds up to one sixteenth of the wait time as jitter.
                response = try await gateway.sendOnce(call, by: time.now + Self.watchTimeout * 17 / 16 + .seconds(3))
            } catch {
                throw error.failure
            }
            let next = try snapshot(in: response)
            if next.revision < known.revision {
                _ = take(
                    .ended(
                        reason: "the Consul index has decreased, possibly because Consul was restored",
                        isCompacted: true))
                return
            }
            guard take(next.revision == known.revision ? .noChangesYet : .fullSnapshot(next)) else { return }
            known = next
        }
    }

    // MARK: Lifecycle

    func applyTimings(_ timings: DCSTimings) async {}

    func close() async {
        await service?.close()
        await gateway.close()
    }
}

extension WriteCondition {
    fileprivate var comparesValue: Bool { if case .valueEquals = self { true } else { false } }
}
