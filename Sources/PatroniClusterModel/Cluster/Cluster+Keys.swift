// Parses raw DCS keys into a ``Cluster``. All DCS backends that keep keys under a path share this code.

import PatroniSupport

/// One key as returned by the DCS.
package struct StoredKey: Sendable, Hashable {
    package var value: String
    package var version: KeyVersion
    /// The lease or session that the key is attached to.
    package var session: String?
    /// See ``StoredConfiguration/objectID``.
    package var objectID: String?

    package init(value: String, version: KeyVersion, session: String? = nil) {
        self.value = value
        self.version = version
        self.session = session
    }
}

/// The keys below a cluster's path (DCS-001 to DCS-010).
package enum ClusterKey {
    package static let initialize = "initialize"
    package static let configuration = "config"
    package static let leader = "leader"
    package static let members = "members/"
    package static let status = "status"
    package static let leaderOptime = "optime/leader"
    package static let failover = "failover"
    package static let sync = "sync"
    package static let history = "history"
    package static let failsafe = "failsafe"
    /// The key that stores the newest timeline ID reserved for a promotion (``TimelineIDReservation``). Patroni does
    /// not have this key.
    package static let timeline = "timeline"
    /// The plan of a major upgrade. Patroni does not have this key.
    package static let upgrade = "upgrade"
    /// The plan of a restore. Patroni does not have this key.
    package static let restore = "restore"
    /// The claim of the cluster operation in progress (``ClusterOperation``). Patroni does not have this key.
    package static let operation = "operation"
    /// The key that lists the replicas eligible for a sealed failover under asynchronous replication
    /// (``TakeoverList``). Patroni does not have this key.
    package static let successors = "successors"

    package static func member(_ name: MemberName) -> String { members + name.text }
}

extension Cluster {
    /// Parses `keys`, whose names are relative to the cluster's path. Unknown keys are ignored. A malformed value is
    /// treated as absent and produces a warning, so that it never stops the cluster.
    package init(keys: [String: StoredKey]) {
        var reader = IncrementalClusterParser()
        self = reader.read(keys)
    }
}

/// Parses a cluster's keys, skipping keys that are unchanged since the previous call. In a cluster with many members,
/// parsing all keys would take longer than all other observations of an HA cycle.
package struct IncrementalClusterParser: Sendable {
    private var keys: [String: StoredKey] = [:]
    private var cluster = Cluster()
    /// The parse warning for each malformed key.
    private var warnings: [String: String] = [:]

    package init() {}

    package mutating func read(_ new: [String: StoredKey]) -> Cluster {
        let known = warnings
        let old = keys
        keys = new
        for key in old.keys where new[key] == nil { apply(key: key, storedValue: nil) }
        for (key, stored) in new where old[key] != stored { apply(key: key, storedValue: stored) }
        if warnings != known { cluster.warnings = warnings.sorted { $0.key < $1.key }.map(\.value) }
        return cluster
    }

    private mutating func apply(key: String, storedValue stored: StoredKey?) {
        warnings[key] = nil
        switch key {
        case ClusterKey.initialize:
            cluster.initialize = InitializeKey(stored: stored?.value)
            if case .invalid(let text) = cluster.initialize {
                warnings[key] = "the initialize key does not contain a valid system identifier: \(text.prefix(40))"
            }
        case ClusterKey.configuration: applyConfiguration(stored)
        case ClusterKey.leader:
            cluster.leader = stored.flatMap { stored in
                stored.value.isEmpty
                    ? nil : Leader(name: MemberName(stored.value), version: stored.version, session: stored.session)
            }
        case ClusterKey.status, ClusterKey.leaderOptime: applyStatus()
        case ClusterKey.failover:
            cluster.failover = stored.flatMap { FailoverRequest(stored: $0.value, version: $0.version) }
        case ClusterKey.sync: cluster.sync = SyncState(stored: stored?.value, version: stored?.version)
        case ClusterKey.successors: cluster.successors = TakeoverList(stored: stored?.value, version: stored?.version)
        case ClusterKey.history: cluster.history = stored.flatMap { TimelineHistory(stored: $0.value) }
        case ClusterKey.timeline: cluster.newestReservedTimeline = stored.flatMap { Timeline(stored: $0.value) }
        case ClusterKey.upgrade, ClusterKey.restore: applyPlans()
        case ClusterKey.operation:
            cluster.claim = stored.flatMap { ClusterOperation(stored: $0.value) }
            cluster.hasUnreadableClaim = stored != nil && cluster.claim == nil
            if cluster.hasUnreadableClaim { warnings[key] = "the operation key is unreadable, which blocks operations" }
        case ClusterKey.failsafe: cluster.failsafe = stored.flatMap { Self.parseFailsafe($0.value) }
        default: if key.hasPrefix(ClusterKey.members) { applyMember(key, stored) }
        }
    }

    private mutating func applyPlans() {
        let (restore, upgrade) = (keys[ClusterKey.restore], keys[ClusterKey.upgrade])
        cluster.restore = restore.flatMap { ClusterRestore(stored: $0.value) }
        cluster.upgrade = upgrade.flatMap { MajorUpgrade(stored: $0.value) }
        cluster.planVersions =
            restore == nil && upgrade == nil
            ? nil : OperationPlans.Versions(restore: restore?.version, upgrade: upgrade?.version)
        warnings[ClusterKey.restore] = cluster.unreadablePlanMessage.map { $0 + ", which prevents automatic failover" }
    }

    /// Reads `status`, or falls back to `optime/leader`, which is the only key that Patroni before 2.1.0 uses.
    private mutating func applyStatus() {
        let stored = keys[ClusterKey.status]
        cluster.status =
            (stored ?? keys[ClusterKey.leaderOptime]).map { ClusterStatus(stored: $0.value) } ?? ClusterStatus()
        let isUnreadable = stored != nil && stored?.value != "{}" && cluster.status == ClusterStatus()
        warnings[ClusterKey.status] = isUnreadable ? "could not parse the status key" : nil
    }

    private mutating func applyMember(_ key: String, _ stored: StoredKey?) {
        let text = key.dropFirst(ClusterKey.members.count)
        guard !text.isEmpty, !text.contains("/") else { return }
        let name = MemberName(String(text))
        let index = cluster.members.firstIndex { $0.name >= name } ?? cluster.members.endIndex
        let isKnown = index < cluster.members.endIndex && cluster.members[index].name == name
        guard let stored else {
            if isKnown { cluster.members.remove(at: index) }
            return
        }
        let member = Member(name: name, stored: stored.value)
        if isKnown { cluster.members[index] = member } else { cluster.members.insert(member, at: index) }
        if member.connectionURL == nil { warnings[key] = "key \"members/\(name)\" does not contain a valid conn_url" }
    }

    private mutating func applyConfiguration(_ stored: StoredKey?) {
        cluster.configuration = nil
        guard let stored else { return }
        do throws(JSONError) {
            if let values = try StoredConfiguration.values(of: stored.value) {
                cluster.configuration = StoredConfiguration(values: values, version: stored.version)
                cluster.configuration?.objectID = stored.objectID
            } else {
                warnings[ClusterKey.configuration] =
                    "the config key is not a JSON object; keeping the last valid dynamic configuration"
            }
        } catch {
            warnings[ClusterKey.configuration] =
                "the config key is \(error); keeping the last valid dynamic configuration"
        }
    }

    private static func parseFailsafe(_ text: String) -> [MemberName: String]? {
        guard let object = (try? JSON.parse(text))?.object else { return nil }
        return Dictionary(
            object.pairs.compactMap { pair in pair.value.string.map { (MemberName(pair.key), $0) } },
            uniquingKeysWith: { $1 })
    }
}
