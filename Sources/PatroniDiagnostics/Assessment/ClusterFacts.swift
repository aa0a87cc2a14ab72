// What a cluster is judged by: its keys in the store, and what each member says when it is asked.

import PatroniClusterModel
import PatroniSupport

/// Gathered by an observer: `patronictl`, or the agent that serves the dashboard.
package struct ClusterFacts: Sendable {
    package var scope: String
    package var cluster: Cluster
    package var settings: ClusterSettings
    /// On the observer's clock, as all times here.
    package var at: WallTime
    /// Why the observer can't read the store; the cluster is then the one that it read last.
    package var storeTrouble: String?
    package var answers: [MemberName: MemberAnswer]
    /// Members that the store named since the observer began, and names no more.
    package var gone: [MemberName: WallTime]
    package var lease: LeaseView?

    package init(
        scope: String, cluster: Cluster, settings: ClusterSettings, at: WallTime, storeTrouble: String? = nil,
        answers: [MemberName: MemberAnswer] = [:], gone: [MemberName: WallTime] = [:], lease: LeaseView? = nil
    ) {
        self.scope = scope
        self.cluster = cluster
        self.settings = settings
        self.at = at
        self.storeTrouble = storeTrouble
        self.answers = answers
        self.gone = gone
        self.lease = lease
    }
}

/// Until when the leader may go on if it can't renew its key.
package struct LeaseView: Sendable, Hashable {
    package var holder: MemberName
    package var ends: WallTime
    package var ttl: Duration

    package init(holder: MemberName, ends: WallTime, ttl: Duration) {
        self.holder = holder
        self.ends = ends
        self.ttl = ttl
    }
}

/// What one member said when it was asked.
package struct MemberAnswer: Sendable {
    package enum Status: Sendable {
        /// `GET /patroni`.
        case page(JSON)
        case silent(String)
    }

    package var status: Status
    /// `GET /why`; nil: it keeps no flight record, or was not asked.
    package var why: JSON?
    /// `GET /writes`; nil: not asked, or a program without that route.
    package var writes: WriteReport?
    /// How far the member's clock is ahead of the observer's.
    package var clockAhead: Duration

    package init(status: Status, why: JSON? = nil, writes: WriteReport? = nil, clockAhead: Duration = .zero) {
        self.status = status
        self.why = why
        self.writes = writes
        self.clockAhead = clockAhead
    }

    /// How far the clock of the member that gave this `GET /why` page is ahead of the observer's, on which it is `now`;
    /// nil: the page has no time.
    package static func clockAhead(in why: JSON, of now: WallTime) -> Duration? {
        why["at"]?.wallTime.map { $0 - now }
    }

    package var page: JSON? { if case .page(let page) = status { page } else { nil } }
    package var silence: String? { if case .silent(let why) = status { why } else { nil } }
    package var role: MemberRole? { page?["role"]?.string.flatMap(MemberRole.init(word:)) }
    package var takesWrites: Bool { role == .primary && page?["state"] == "running" }
    package var goesOnWithoutStore: Bool { page?["failsafe_mode_is_active"]?.bool == true }
    package var isReplayPaused: Bool { page?["xlog"]?["paused"]?.bool == true }

    /// When the store last answered the member.
    package var storeSeen: WallTime? {
        guard let seconds = page?["dcs_last_seen"]?.int, seconds > 0 else { return nil }
        return WallTime(secondsSince1970: seconds) - clockAhead
    }

    /// The standbys that stream from it: application name and synchronous state.
    var streams: [(name: String, syncState: String)] {
        (page?["replication"]?.array ?? []).compactMap { row in
            guard row["state"] == "streaming", let name = row["application_name"]?.string else { return nil }
            return (name, row["sync_state"]?.string ?? "async")
        }
    }
}

extension Cluster {
    /// While the store is silent the members' own answers are newer than its last contents.
    package func asTold(by answers: [MemberName: MemberAnswer]) -> Cluster {
        var cluster = self
        if let leader, answers[leader.name]?.role == .replica { cluster.leader = nil }
        for (place, member) in members.enumerated() {
            guard let answer = answers[member.name], let page = answer.page else { continue }
            cluster.members[place].follow(page, as: answer.role)
            if answer.takesWrites {
                cluster.leader = Leader(name: member.name)
                cluster.status.position = cluster.members[place].position
            }
        }
        return cluster
    }
}

extension Member {
    /// Takes over the member's answer to `GET /patroni`.
    fileprivate mutating func follow(_ page: JSON, as role: MemberRole?) {
        func position(_ name: String) -> LSN? { page["xlog"]?[name]?.int.flatMap(LSN.init(number:)) }
        self.role = role
        state = page["state"]?.string.flatMap(MemberState.init(rawValue:))
        timeline = page["timeline"]?.int.flatMap(Timeline.init(number:))
        replicationState = page["replication_state"]?.string
        (receivedPosition, replayedPosition) = (position("received_location"), position("replayed_location"))
        self.position = position("location") ?? [receivedPosition, replayedPosition].compactMap(\.self).max()
    }
}
