// The model DCS: one consistent copy of all keys, modified by one request at a time, with sessions that expire.

import PatroniClusterModel
import PatroniDCSCore
import PatroniPorts
import PatroniSupport

/// Keeps a cluster's keys as etcd does: strings with revisions, some of which are attached to a session.
struct ModelDCS {
    private var keys: [String: StoredKey] = [:]
    private var creationRevisions: [String: Int64] = [:]
    /// The last change of every key, including deleted keys, for watches that start from an earlier revision.
    private var lastEvents: [String: KeyEvent] = [:]
    private(set) var revision: Int64 = 1
    private(set) var sessions: [Int: Session] = [:] {
        didSet { nextSessionExpiry = sessions.values.lazy.map { $0.expiresAt }.min() }
    }
    private(set) var nextSessionExpiry: Moment?
    private var lastSessionID = 0
    /// The changes since the last call to `takeChanges()`, with the previous values.
    private var pendingChanges: [(event: KeyEvent, before: String?)] = []
    private var reader = IncrementalClusterParser()
    private var cachedCluster: (cluster: Cluster, revision: Int64) = (Cluster(), 0)
    /// The cluster that the keys describe.
    var cluster: Cluster {
        mutating get {
            if cachedCluster.revision != revision { cachedCluster = (reader.read(keys), revision) }
            return cachedCluster.cluster
        }
    }

    struct Session {
        var ttl: Duration
        var expiresAt: Moment
    }

    mutating func takeChanges() -> [(event: KeyEvent, before: String?)] {
        defer { pendingChanges = [] }
        return pendingChanges
    }

    // MARK: Sessions

    mutating func grantSession(_ ttl: Duration, at now: Moment) -> String {
        lastSessionID += 1
        sessions[lastSessionID] = Session(ttl: ttl, expiresAt: now + ttl)
        return String(lastSessionID)
    }

    /// Renews a session and returns its TTL, or nil if it has expired.
    mutating func keepAlive(_ id: String, at now: Moment) -> Duration? {
        guard let number = Int(id), let ttl = sessions[number]?.ttl else { return nil }
        sessions[number]?.expiresAt = now + ttl
        return ttl
    }

    /// Returns when the key expires unless its session is renewed.
    func expiry(of key: String) -> Moment? {
        keys[key]?.session.flatMap { Int($0) }.flatMap { sessions[$0]?.expiresAt }
    }

    /// Gives every session its full TTL again, as etcd does after an outage.
    mutating func renewAllSessions(at now: Moment) {
        sessions = sessions.mapValues { Session(ttl: $0.ttl, expiresAt: now + $0.ttl) }
    }

    /// Removes the expired sessions and the keys attached to them.
    mutating func expireSessions(at now: Moment) {
        guard let nextSessionExpiry, nextSessionExpiry <= now else { return }
        for session in sessions.filter({ $0.value.expiresAt <= now }).keys.sorted() {
            sessions[session] = nil
            let names = keys.filter { $0.value.session == String(session) }.keys.sorted()
            applyAtOneRevision { dcs in for name in names { dcs.set(name, nil) } }
        }
    }

    private func isSessionAlive(_ session: String?) -> Bool {
        session.map { Int($0).flatMap { sessions[$0] } != nil } ?? true
    }

    // MARK: Keys

    func read() -> KeySnapshot { KeySnapshot(keys: keys, revision: revision) }

    /// Returns the number of keys and whether any was written after `base`.
    func checkForChanges(after base: Int64) -> KeyChangeCheck {
        KeyChangeCheck(
            hasNewerKeys: keys.contains { $0.value.version.number ?? 0 > base }, count: keys.count, revision: revision)
    }

    func events(from revision: Int64) -> [KeyEvent] {
        lastEvents.values.filter { $0.revision >= revision }.sorted { ($0.revision, $0.key) < ($1.revision, $1.key) }
    }

    @discardableResult
    mutating func write(_ write: KeyWrite) -> KeyWriteResult {
        let found = keys[write.conditionKey]
        let holds =
            switch write.condition {
            case .always: true
            case .keyAbsent: found == nil
            case .versionEquals(let version): found?.version == version
            case .valueEquals(let value): found?.value == value
            }
        guard holds else {
            return .conditionFailed(
                found.map { ExistingKey($0, creationRevision: creationRevisions[write.conditionKey] ?? 0) },
                wasRepeated: false)
        }
        for case .put(_, _, let session) in write.operations where !isSessionAlive(session) { return .sessionLost }
        let hasChanged = applyAtOneRevision { dcs in
            for operation in write.operations {
                switch operation {
                case .put(let key, let value, let session):
                    dcs.set(key, StoredKey(value: value, version: KeyVersion(dcs.revision), session: session))
                case .delete(let key): dcs.set(key, nil)
                case .deleteAll: for key in dcs.keys.keys.sorted() { dcs.set(key, nil) }
                }
            }
        }
        return .applied(revision: revision, hasChanged: hasChanged)
    }

    /// Applies all changes of one request at the same revision. Returns false if nothing changed.
    @discardableResult
    private mutating func applyAtOneRevision(_ work: (inout ModelDCS) -> Void) -> Bool {
        let count = pendingChanges.count
        revision += 1
        work(&self)
        if pendingChanges.count == count { revision -= 1 }
        return pendingChanges.count > count
    }

    private mutating func set(_ key: String, _ stored: StoredKey?) {
        let before = keys[key]
        if before == nil, stored == nil { return }
        keys[key] = stored
        if stored == nil { creationRevisions[key] = nil } else if before == nil { creationRevisions[key] = revision }
        let event = KeyEvent(key, revision, stored)
        lastEvents[key] = event
        pendingChanges.append((event, before?.value))
    }

    // MARK: Writes without a client

    mutating func put(_ key: String, _ value: String, session: String? = nil) {
        write(KeyWrite(key, [.put(key, value, session: session)]))
    }

    /// Deletes the leader key if it names `name`, like a client that has lost the key's revision and compares only the
    /// value.
    mutating func deleteLeaderKey(ifHeldBy name: MemberName) {
        write(KeyWrite(ClusterKey.leader, if: .valueEquals(name.text), [.delete(ClusterKey.leader)]))
    }

    /// Restores the keys, sessions and revision from a backup, without generating watch events. Session IDs are never
    /// reused. The dynamic configuration and the failover request keep their current values, because reverting them is
    /// a separate decision for the operator.
    mutating func restore(_ backup: ModelDCS) {
        let current = self
        self = backup
        lastSessionID = current.lastSessionID
        for key in [ClusterKey.configuration, ClusterKey.failover] where keys[key] != nil {
            keys[key]?.value = current.keys[key]?.value ?? "{}"
        }
        (pendingChanges, lastEvents, cachedCluster) = ([], [:], (Cluster(), 0))
    }

    mutating func deleteAll() { write(KeyWrite("", [.deleteAll])) }
}
