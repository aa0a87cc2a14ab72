// Everything the store says about one cluster, read at one moment.

import PatroniSupport

/// The leader key: the member that holds it, and its session.
package struct Leader: Sendable, Hashable, Codable {
    package var name: MemberName
    package var version: KeyVersion?
    /// The lease or session the key hangs on, in the store's words; nil when the store has none.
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
    /// The cluster has never been initialised: any member may begin.
    case absent
    /// A member is bootstrapping: the others wait.
    case inProgress
    case done(SystemIdentifier)
    /// The text is no system identifier.
    case invalid(String)

    private enum CodingKeys: String, CodingKey { case absent, inProgress, done, invalid }

    package init(stored text: String?) {
        switch text {
        case nil: self = .absent
        case "": self = .inProgress
        case let text?: self = SystemIdentifier(text).map(InitializeKey.done) ?? .invalid(text)
        }
    }

    package var identifier: SystemIdentifier? { if case .done(let value) = self { value } else { nil } }
}

/// The dynamic configuration as stored (`config`, DCS-002), with the version for compare-and-swap.
package struct StoredConfiguration: Sendable, Hashable, Codable {
    package var values: JSONObject
    package var version: KeyVersion

    private enum CodingKeys: String, CodingKey { case values, version }

    package init(values: JSONObject, version: KeyVersion) {
        self.values = values
        self.version = version
    }

    /// The settings in a stored text; nil when it is no object.
    static func values(of text: String) throws(JSONError) -> JSONObject? { try JSON.parse(text).object }

    /// Does the text hold settings? Other text counts as missing, and the leader replaces it.
    package static func isReadable(_ text: String) -> Bool { (try? values(of: text)) != nil }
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
        var claimedTimeline: Timeline?
        var upgrade: MajorUpgrade?
        var complaints: [String] = []

        private enum CodingKeys: String, CodingKey {
            case initialize, configuration, leader, status, members, failover, sync, successors, history, failsafe
            case claimedTimeline, upgrade, complaints
        }
    }

    /// Always exactly one element: a turn hands its cluster on dozens of times, and an array is copied only when it is changed.
    private var keys = [Keys()]

    package init() {}

    package var initialize: InitializeKey {
        get { keys[0].initialize }
        set { keys[0].initialize = newValue }
    }

    /// Nil when the key is missing, empty or no JSON object.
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

    /// Sorted by name.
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

    /// The standbys that may take over from a silent leader where commits don't wait for them.
    package var successors: TakeoverList {
        get { keys[0].successors }
        set { keys[0].successors = newValue }
    }

    package var history: TimelineHistory? {
        get { keys[0].history }
        set { keys[0].history = newValue }
    }

    /// Member → REST address, for failsafe mode; nil when the key is missing or no object.
    package var failsafe: [MemberName: String]? {
        get { keys[0].failsafe }
        set { keys[0].failsafe = newValue }
    }

    /// The newest timeline that was given to a promotion, whatever became of that; nil in a cluster that only Patroni has led.
    package var claimedTimeline: Timeline? {
        get { keys[0].claimedTimeline }
        set { keys[0].claimedTimeline = newValue }
    }

    /// The last major upgrade, under way or over.
    package var upgrade: MajorUpgrade? {
        get { keys[0].upgrade }
        set { keys[0].upgrade = newValue }
    }

    /// Problems met while reading, for the agent's log: a malformed value is named, not guessed.
    package var complaints: [String] {
        get { keys[0].complaints }
        set { keys[0].complaints = newValue }
    }

    package func member(_ name: MemberName?) -> Member? { members.first { $0.name == name } }
    package var leaderMember: Member? { leader.flatMap { member($0.name) } }
    package var isUnlocked: Bool { leader == nil || leader?.name.text.isEmpty == true }
    /// The holder of the leader key; an empty key has none.
    package var leaderName: MemberName? { isUnlocked ? nil : leader?.name }

    /// Is there a key of this member's?
    package func hasMember(_ name: MemberName) -> Bool { members.contains { $0.name == name } }

    /// The timeline the history names; nil when there is none yet.
    package var timeline: Timeline? { history?.current }

    /// The store has no keys of this cluster: it has never started.
    package var isEmpty: Bool { initialize == .absent && leader == nil && members.isEmpty && configuration == nil }
}

extension Cluster: Codable {
    package init(from decoder: any Decoder) throws { keys = [try Keys(from: decoder)] }
    package func encode(to encoder: any Encoder) throws { try keys[0].encode(to: encoder) }
}
