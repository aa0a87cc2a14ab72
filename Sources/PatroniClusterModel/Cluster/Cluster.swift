// A snapshot of everything that the DCS stores about one cluster.

import PatroniSupport

/// The leader lock: the member that holds it, and its session.
package struct Leader: Sendable, Hashable, Codable {
    package var name: MemberName
    package var version: KeyVersion?
    /// The DCS's identifier for the lease or session that the key is attached to, or nil if the DCS has no sessions.
    package var session: String?

    private enum CodingKeys: String, CodingKey { case name, version, session }

    package init(name: MemberName, version: KeyVersion? = nil, session: String? = nil) {
        self.name = name
        self.version = version
        self.session = session
    }
}

/// The `initialize` key (DCS-001, DCS-191).
package enum InitializeKey: Sendable, Hashable, Codable {
    /// The cluster has never been initialized, so any member can bootstrap it.
    case absent
    /// A member is bootstrapping the cluster, and the others wait.
    case inProgress
    case done(SystemIdentifier)
    /// The value is not a valid system identifier.
    case invalid(String)

    private enum CodingKeys: String, CodingKey { case absent, inProgress, done, invalid }

    package init(stored text: String?) {
        switch text {
        case nil: self = .absent
        case "": self = .inProgress
        case let text?: self = SystemIdentifier(text).map(InitializeKey.done) ?? .invalid(text)
        }
    }

    package var systemIdentifier: SystemIdentifier? { if case .done(let value) = self { value } else { nil } }
}

/// The dynamic configuration as stored (`config`, DCS-002), with the version for compare-and-swap.
package struct StoredConfiguration: Sendable, Hashable, Codable {
    package var values: JSONObject
    package var version: KeyVersion
    /// The UID of the Kubernetes object that holds the configuration. A restored copy of that object has another UID.
    package var objectID: String?

    private enum CodingKeys: String, CodingKey { case values, version, objectID }

    package init(values: JSONObject, version: KeyVersion) {
        self.values = values
        self.version = version
    }

    /// Parses the stored configuration. Returns nil if it is not a JSON object.
    static func values(of text: String) throws(JSONError) -> JSONObject? { try JSON.parse(text).object }

    /// Whether the text is a JSON object. A `config` key with any other content is treated as missing, and the leader
    /// overwrites it.
    package static func isJSONObject(_ text: String) -> Bool { (try? values(of: text)) != nil }
}

/// One consistent view of a cluster.
package struct Cluster: Sendable, Hashable {
    private struct Keys: Sendable, Hashable, Codable {
        var initialize: InitializeKey = .absent
        var configuration: StoredConfiguration?
        var leader: Leader?
        var status = ClusterStatus()
        var members: [Member] = []
        var failover: FailoverRequest?
        var sync: SyncState = .none
        var successors: TakeoverList = .noSuccessors
        var history: TimelineHistory?
        var failsafe: [MemberName: String]?
        var newestReservedTimeline: Timeline?
        var upgrade: MajorUpgrade?
        var restore: ClusterRestore?
        var planVersions: OperationPlans.Versions?
        var claim: ClusterOperation?
        var hasUnreadableClaim: Bool?
        var warnings: [String] = []

        private enum CodingKeys: String, CodingKey {
            case initialize, configuration, leader, status, members, failover, sync, successors, history, failsafe
            case newestReservedTimeline = "claimedTimeline", upgrade, restore, planVersions, warnings = "complaints"
            case claim, hasUnreadableClaim
        }
    }

    /// The cluster's keys, stored as the only element of an array to get copy-on-write behavior. An HA cycle passes the
    /// cluster around dozens of times, and an array is copied only when it is modified.
    private var keys = [Keys()]

    package init() {}

    package var initialize: InitializeKey {
        get { keys[0].initialize }
        set { keys[0].initialize = newValue }
    }

    /// The dynamic configuration, or nil if the key is missing, empty or not a JSON object.
    package var configuration: StoredConfiguration? {
        get { keys[0].configuration }
        set { keys[0].configuration = newValue }
    }

    package var leader: Leader? {
        get { keys[0].leader }
        set { keys[0].leader = newValue }
    }

    package var status: ClusterStatus {
        get { keys[0].status }
        set { keys[0].status = newValue }
    }

    /// The members, sorted by name.
    package var members: [Member] {
        get { keys[0].members }
        set { keys[0].members = newValue }
    }

    package var failover: FailoverRequest? {
        get { keys[0].failover }
        set { keys[0].failover = newValue }
    }

    package var sync: SyncState {
        get { keys[0].sync }
        set { keys[0].sync = newValue }
    }

    /// The replicas that can take over from an unreachable leader under asynchronous replication.
    package var successors: TakeoverList {
        get { keys[0].successors }
        set { keys[0].successors = newValue }
    }

    package var history: TimelineHistory? {
        get { keys[0].history }
        set { keys[0].history = newValue }
    }

    /// The REST API address of each member, for failsafe mode. It is nil if the key is missing or not a JSON object.
    package var failsafe: [MemberName: String]? {
        get { keys[0].failsafe }
        set { keys[0].failsafe = newValue }
    }

    /// The newest timeline ID reserved for a promotion, even if that promotion failed. Nil if every leader so far has
    /// run Patroni, which does not reserve timeline IDs.
    package var newestReservedTimeline: Timeline? {
        get { keys[0].newestReservedTimeline }
        set { keys[0].newestReservedTimeline = newValue }
    }

    /// The current or most recent major upgrade.
    package var upgrade: MajorUpgrade? {
        get { keys[0].upgrade }
        set { keys[0].upgrade = newValue }
    }

    /// The current or most recent restore.
    package var restore: ClusterRestore? {
        get { keys[0].restore }
        set { keys[0].restore = newValue }
    }

    /// The versions of the keys `restore` and `upgrade`, or nil if neither exists.
    package var planVersions: OperationPlans.Versions? {
        get { keys[0].planVersions }
        set { keys[0].planVersions = newValue }
    }

    /// The value of the key `operation`, which can describe an operation that has ended. See ``operation``.
    package var claim: ClusterOperation? {
        get { keys[0].claim }
        set { keys[0].claim = newValue }
    }

    package var hasUnreadableClaim: Bool {
        get { keys[0].hasUnreadableClaim == true }
        set { keys[0].hasUnreadableClaim = newValue ? true : nil }
    }

    /// Warnings about malformed DCS keys, for the agent's log. The parser never guesses what a malformed value means.
    package var warnings: [String] {
        get { keys[0].warnings }
        set { keys[0].warnings = newValue }
    }

    package func member(_ name: MemberName?) -> Member? { members.first { $0.name == name } }
    package var leaderMember: Member? { leader.flatMap { member($0.name) } }
    package var isLeaderLockFree: Bool { leader == nil || leader?.name.text.isEmpty == true }
    /// The holder of the leader lock, or nil if the key is missing or empty.
    package var leaderName: MemberName? { isLeaderLockFree ? nil : leader?.name }

    /// Whether the DCS has a key for the member.
    package func hasMember(_ name: MemberName) -> Bool { members.contains { $0.name == name } }

    /// The current timeline according to the history key, or nil if there is no history yet.
    package var timeline: Timeline? { history?.current }

    /// Whether the DCS has no keys for this cluster, which means that it has never been started.
    package var isEmpty: Bool { initialize == .absent && leader == nil && members.isEmpty && configuration == nil }
}

extension Cluster: Codable {
    package init(from decoder: any Decoder) throws { keys = [try Keys(from: decoder)] }
    package func encode(to encoder: any Encoder) throws { try keys[0].encode(to: encoder) }
}
