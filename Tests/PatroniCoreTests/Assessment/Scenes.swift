// Situations of a cluster of three, each as one change to a healthy one: what the headline is tried on.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

struct Scene: Sendable {
    let name: String
    let change: @Sendable (inout ClusterFacts) -> Void

    init(_ name: String, _ change: @escaping @Sendable (inout ClusterFacts) -> Void) {
        self.name = name
        self.change = change
    }

    var facts: ClusterFacts {
        var facts = Self.healthy
        change(&facts)
        return facts
    }

    static let noon = WallTime(secondsSince1970: 1_795_262_400)

    /// pg1 leads, pg2 and pg3 stream, all agents answer.
    static let healthy: ClusterFacts = {
        var cluster = Cluster()
        cluster.members = ["pg1", "pg2", "pg3"].map { name in
            var member = Member(name: MemberName(name))
            member.apiURL = "http://\(name):8008/patroni"
            member.state = .running
            member.role = name == "pg1" ? .primary : .replica
            member.timeline = Timeline(3)
            (member.position, member.receivedPosition, member.replayedPosition) = (LSN(67_109_184), nil, nil)
            member.replicationState = name == "pg1" ? nil : "streaming"
            return member
        }
        cluster.initialize = InitializeKey(stored: "7364973642378237452")
        cluster.leader = Leader(name: "pg1")
        cluster.status.leaderLSN = LSN(67_109_184)
        var facts = ClusterFacts(scope: "shop", cluster: cluster, settings: ClusterSettings(), observedAt: noon)
        for member in cluster.members {
            facts.responses[member.name] = answer(member.name == "pg1" ? "primary" : "replica")
            facts.publishPosition(of: member)
        }
        facts.responses["pg1"]?.writeReport = WriteReport(.written, at: noon, synchronousCommit: "on")
        facts.streams("pg2", "pg3")
        facts.lease = ObservedLeaderLease(holder: "pg1", expiresAt: noon + .seconds(21), ttl: .seconds(30))
        return facts
    }()

    static func answer(_ role: String, state: String = "running") -> MemberResponse {
        var page: JSONObject = [
            "state": .string(state), "role": .string(role), "dcs_last_seen": .int(noon.secondsSince1970 - 2),
        ]
        if role != "primary" { page["replication_state"] = "streaming" }
        return MemberResponse(status: .reachable(.object(page)), whyResponse: ["recent": [], "problems": []])
    }
}

extension ClusterFacts {
    /// Changes the member's key and what its agent answers alike.
    mutating func set(_ name: MemberName, _ key: String, _ value: JSON) {
        guard case .reachable(let page)? = responses[name]?.status, var object = page.object else { return }
        object[key] = value
        if key == "xlog", var log = value.object, log["location"] == nil, log["replayed_location"] == nil {
            log["replayed_location"] = page["xlog"]?["replayed_location"]
            object[key] = .object(log)
        }
        responses[name]?.status = .reachable(.object(object))
    }

    mutating func change(_ name: MemberName, _ change: (inout Member) -> Void) {
        for place in cluster.members.indices where cluster.members[place].name == name {
            change(&cluster.members[place])
            publishPosition(of: cluster.members[place])
        }
    }

    /// The election takes the LSN and the timeline from the status page.
    mutating func publishPosition(of member: Member) {
        let key = member.role == .primary ? "location" : "replayed_location"
        var log = responses[member.name]?.statusPage?["xlog"]?.object ?? [:]
        (log["location"], log["replayed_location"]) = (nil, nil)
        log[key] = member.position.map { .int($0.number) }
        set(member.name, "xlog", member.state == .running ? .object(log) : .null)
        set(member.name, "timeline", member.timeline.map { .int(Int64($0.rawValue)) } ?? .null)
    }

    mutating func state(_ name: MemberName, _ state: MemberState) {
        change(name) { ($0.state, $0.replicationState) = (state, nil) }
        set(name, "state", .string(state.rawValue))
    }

    mutating func silence(_ names: MemberName...) {
        for name in names { responses[name] = MemberResponse(status: .unreachable("connection refused")) }
        for name in names where responses["pg1"]?.statusPage != nil {
            streams(["pg2", "pg3"].filter { $0 != name.text && responses[MemberName($0)]?.statusPage != nil })
        }
    }

    mutating func streams(_ names: String..., as state: String = "async") { streams(names, as: state) }

    private mutating func streams(_ names: [String], as state: String = "async") {
        let rows = names.map { name -> JSON in
            ["application_name": .string(name), "state": "streaming", "sync_state": .string(state)]
        }
        set("pg1", "replication", .array(rows))
    }

    /// The store stopped answering so many seconds ago.
    mutating func loseStore(_ seconds: Int64, sinceFor names: MemberName...) {
        for name in names.isEmpty ? Array(responses.keys) : names {
            set(name, "dcs_last_seen", .int(observedAt.secondsSince1970 - seconds))
        }
        if names.isEmpty { dcsError = "etcd: connection refused" }
    }

    mutating func loseLeader() {
        cluster.leader = nil
        silence("pg1")
        for name in ["pg2", "pg3"] as [MemberName] { change(name) { $0.replicationState = nil } }
    }

    mutating func synchronous(_ mode: SynchronousMode, _ standbys: MemberName..., strict: Bool = false) {
        settings.synchronousMode = mode
        settings.isSynchronousModeStrict = strict
        cluster.sync = SyncState(leader: "pg1", standbys: standbys)
        streams("pg2", "pg3", as: standbys.isEmpty ? "async" : mode == .quorum ? "quorum" : "sync")
    }

    mutating func writes(_ outcome: WriteReport.Outcome, names: String = "", level: String = "on") {
        responses["pg1"]?.writeReport = WriteReport(
            outcome, at: observedAt, synchronousStandbyNames: names, synchronousCommit: level)
    }

    mutating func why(_ name: MemberName, _ key: String, _ value: JSON) {
        var page = responses[name]?.whyResponse?.object ?? ["recent": []]
        page[key] = value
        responses[name]?.whyResponse = .object(page)
    }

    /// The member's last task failed three seconds ago.
    mutating func fail(_ name: MemberName, _ task: String, _ why: String) {
        let at = (observedAt + .seconds(-3)).iso8601()
        self.why(name, "last_failure", ["at": .string(at), "task": .string(task), "why": .string(why)])
    }

    mutating func obstacles(_ obstacles: [(MemberName, String, String)]) {
        let rows = obstacles.map { name, word, text -> JSON in
            ["name": .string(name.text), "obstacle": .string(word), "text": .string("\(name) \(text)")]
        }
        why("pg2", "nobody_leads", ["members": .array(rows)])
    }
}
