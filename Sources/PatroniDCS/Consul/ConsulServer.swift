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

/// Uses the same Consul keys and locks as Patroni.
final class ConsulServer: KeyServer {
    let kind = "consul"
    let abilities = StoreAbilities.transactions
    let provesCopies = false
    /// Constant, because this backend does not track the leader of its servers.
    let term = 0
    let gateway: ConsulGateway
    let service: ConsulService?
    private let path: ClusterPath
    private let member: MemberName
    private let sessionName: String
    private let logger: Logger
    private let time: any TimeSource
    /// The minimum session TTL of the servers. It is known only after they have rejected a shorter one.
    private let leastValidity = Mutex(Duration.zero)

    /// How long a blocking query waits for changes. A silently broken connection is detected only after this time.
    private static let patience: Duration = .seconds(10)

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

    /// Always zero, because the Consul agent chooses the server.
    var generation: Int { get async { 0 } }

    /// The key's path without the leading slash (DCS-111).
    private func full(_ key: String) -> String { String(path.full(key).dropFirst()) }

    // MARK: Sessions

    /// Consul documents that a session lasts between one and two of its TTLs. Its servers always set the timer to exactly two
    /// (`SessionTTLMultiplier`). Patroni relies on that and requests half the ttl (DCS-195), and so does this client: with one
    /// TTL, the lease would be too short to outlast an outage of `retry_timeout`.
    private static let sessionTTLMultiplier = 2

    func makeSession(_ ttl: Duration, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> SessionGrant {
        var sessionTTL = max(ttl / Self.sessionTTLMultiplier, leastValidity.withLock { $0 })
        let checks = await gateway.settings.checks
        while true {
            let body: JSON = [
                "Name": .string(sessionName), "Checks": .array(checks.map(JSON.string)), "LockDelay": "0.001s",
                "Behavior": "delete", "TTL": .string("\(sessionTTL.inNanoseconds / 1_000_000)ms"),
            ]
            let answer = try await gateway.call(
                ConsulCall(method: .put, path: "session/create", body: body), isUrgent: isUrgent, by: deadline)
            if let id = answer.json["ID"]?.string {
                service?.use(sessionTTL)
                return SessionGrant(id: id, validity: sessionTTL * Self.sessionTTLMultiplier, revision: nil)
            }
            guard let least = Self.leastValidity(in: answer.text), least > sessionTTL else {
                throw StoreFailure(.protocolViolation, "consul: no session: \(answer.text)")
            }
            logger.warning(
                "consul keeps every session for at least \(least): a primary that dies is replaced after up to \(least * 2)"
            )
            leastValidity.withLock { $0 = least }
            sessionTTL = least
        }
    }

    /// Parses the minimum TTL from an error such as `Invalid Session TTL '5000000000', must be between [10s=24h0m0s]`.
    static func leastValidity(in text: String) -> Duration? {
        guard let start = text.firstIndex(of: "["), let end = text[start...].firstIndex(of: "=") else { return nil }
        return GoDuration.parse(text[text.index(after: start)..<end])
    }

    func renewSession(
        _ id: String, isUrgent: Bool, by deadline: Moment
    ) async throws(StoreFailure) -> SessionGrant? {
        let answer = try await gateway.call(
            ConsulCall(method: .put, path: "session/renew/\(id)"), isUrgent: isUrgent, by: deadline)
        guard answer.status == 200, let session = answer.json.array?.first else { return nil }
        guard let sessionTTL = session["TTL"]?.string.flatMap(GoDuration.parse) else {
            throw StoreFailure(.protocolViolation, "consul: a session without a ttl: \(answer.text)")
        }
        service?.lookAgain()
        return SessionGrant(id: id, validity: sessionTTL * Self.sessionTTLMultiplier, revision: nil)
    }

    // MARK: Reading

    func read(isNewest: Bool, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> KeyReading {
        let call = await reading(isNewest ? .consistent : gateway.settings.consistency)
        return try reading(in: try await gateway.call(call, isUrgent: isUrgent, by: deadline).value)
    }

    private func reading(_ consistency: ConsulSettings.Consistency, after index: Int64? = nil) -> ConsulCall {
        var call = ConsulCall(path: "kv/" + full("").urlEscaped(), query: ["recurse=1"])
        if consistency != .default { call.query.append("\(consistency.rawValue)=1") }
        if let index { call.query += ["index=\(index)", "wait=\(Self.patience.wholeSeconds)s"] }
        return call
    }

    private func reading(in answer: ConsulAnswer) throws(StoreFailure) -> KeyReading {
        guard let index = answer.index else {
            throw StoreFailure(.protocolViolation, "consul: an answer without an index")
        }
        var keys: [String: StoredKey] = [:]
        for entry in answer.status == 404 ? [] : answer.json.array ?? [] {
            guard let key = ConsulKey(entry), let name = path.relative("/" + key.path) else { continue }
            keys[name] = key.found.stored
        }
        return KeyReading(keys: keys, revision: index)
    }

    private func find(_ key: String, _ isUrgent: Bool, _ deadline: Moment) async throws(StoreFailure) -> FoundKey? {
        let call = ConsulCall(path: "kv/" + full(key).urlEscaped(), query: ["consistent=1"])
        let answer = try await gateway.call(call, isUrgent: isUrgent, by: deadline)
        return answer.json.array?.first.flatMap(ConsulKey.init)?.found
    }

    // MARK: Writing

    func write(_ write: KeyWrite, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> KeyWritten {
        var takesLocks = false
        var wasRepeated = false
        while true {
            var condition = write.condition
            // Consul can compare only versions. The value is therefore compared here, and the transaction checks the
            // version.
            if case .value(let value) = condition {
                let found = try await find(write.key, isUrgent, deadline)
                guard let found, found.stored.value == value else {
                    return .refused(found, wasRepeated: wasRepeated)
                }
                condition = .version(found.stored.version)
            }
            guard let check = self.condition(condition, write.key) else {
                return .refused(try await find(write.key, isUrgent, deadline), wasRepeated: wasRepeated)
            }
            let operations = check + write.operations.flatMap { self.operations($0, takesLocks) }
            let answer = try await transaction(operations, isUrgent, deadline)
            wasRepeated = wasRepeated || answer.wasRepeated
            switch ConsulVerdict(answer.value) {
            case .done(let keys):
                let written = try await keys + unlock(keys, write, isUrgent, deadline)
                tell(write)
                // The response to a deletion contains no index.
                var revision = written.compactMap(\.found.stored.version.number).max()
                if revision == nil { revision = await newestIndex(deadline) }
                return .done(revision: revision ?? 0, hasChanged: true)
            case .sessionLost: return .sessionLost
            case .denied(let reason): throw await gateway.denial(reason)
            // The condition holds, so the lock can be broken. It belongs to an earlier session of this member or to a
            // leader that is being replaced.
            case .isLocked where !takesLocks: takesLocks = true
            case .tooEarly where time.now < deadline: await time.sleep(until: time.now + .milliseconds(5))
            // The key might have changed since its value was compared, so compare it again.
            case .refused where write.condition.isValue && time.now < deadline: continue
            case .refused, .isLocked, .tooEarly:
                return .refused(try await find(write.key, isUrgent, deadline), wasRepeated: wasRepeated)
            }
        }
    }

    private func transaction(
        _ operations: [ConsulOperation], _ isUrgent: Bool, _ deadline: Moment
    ) async throws(StoreFailure) -> Answered<ConsulAnswer> {
        let call = ConsulCall(method: .put, path: "txn", body: .array(operations.map(\.json)))
        return try await gateway.call(call, isUrgent: isUrgent, by: deadline)
    }

    /// Returns the operations that check the condition, or nil if the condition can never hold.
    private func condition(_ condition: WriteCondition, _ key: String) -> [ConsulOperation]? {
        switch condition {
        case .always, .value: []
        case .absent: [.isAbsent(full(key))]
        case .version(let version): version.number.flatMap { $0 > 0 ? [.hasVersion(full(key), $0)] : nil }
        }
    }

    private func operations(_ operation: KeyWrite.Operation, _ takesLocks: Bool) -> [ConsulOperation] {
        switch operation {
        case .put(let key, let value, nil): [.set(full(key), value, at: time.now)]
        case .put(let key, let value, let session?):
            (takesLocks ? [.delete(full(key))] : []) + [.lock(full(key), value, session, at: time.now)]
        case .delete(let key): [.delete(full(key))]
        case .deleteAll: [.deleteAll(below: full(""))]
        }
    }

    /// Releases the lock on keys that were written without a session. Consul's `set` keeps an existing lock, but these
    /// keys must outlive the session that locked them.
    private func unlock(
        _ keys: [ConsulKey], _ write: KeyWrite, _ isUrgent: Bool, _ deadline: Moment
    ) async throws(StoreFailure) -> [ConsulKey] {
        var operations: [ConsulOperation] = []
        for case .put(let key, let value, nil) in write.operations {
            guard let session = keys.first(where: { $0.path == full(key) })?.found.stored.session else { continue }
            operations.append(.unlock(full(key), value, session, at: time.now))
        }
        if operations.isEmpty { return [] }
        guard case .done(let keys) = ConsulVerdict(try await transaction(operations, isUrgent, deadline).value) else {
            throw StoreFailure(.unavailable, "consul: \(write.key) still hangs on a session that has ended")
        }
        return keys
    }

    private func newestIndex(_ deadline: Moment) async -> Int64? {
        let call = ConsulCall(path: "kv/" + full("").urlEscaped(), query: ["keys=1", "consistent=1"])
        return (try? await gateway.call(call, by: deadline))?.index
    }

    /// Updates the Consul service if the write includes this member's key.
    private func tell(_ write: KeyWrite) {
        guard let service else { return }
        for case .put(ClusterKey.member(member), let value, _) in write.operations {
            service.follow(value)
        }
    }

    // MARK: Watching

    func watch(
        from revision: Int64, attempt: Int, by deadline: Moment, _ take: (KeyMessage) -> Bool
    ) async throws(StoreFailure) {
        var known = try await read(isNewest: false, isUrgent: true, by: deadline)
        guard take(.created), take(.state(known)) else { return }
        while !Task.isCancelled {
            let call = await reading(gateway.settings.consistency, after: known.revision)
            let answer: ConsulAnswer
            do throws(RequestFailure) {
                // Consul adds up to one sixteenth of the wait time as jitter.
                answer = try await gateway.ask(call, by: time.now + Self.patience * 17 / 16 + .seconds(3))
            } catch {
                throw error.failure
            }
            let next = try reading(in: answer)
            if next.revision < known.revision {
                _ = take(.ended(reason: "its index went back", isCompacted: true))
                return
            }
            guard take(next.revision == known.revision ? .progress : .state(next)) else { return }
            known = next
        }
    }

    // MARK: Lifecycle

    func use(_ timings: StoreTimings) async {}

    func close() async {
        await service?.close()
        await gateway.close()
    }
}

extension WriteCondition {
    fileprivate var isValue: Bool { if case .value = self { true } else { false } }
}
