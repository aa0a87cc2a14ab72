// The input of a health assessment: the cluster's keys in the DCS and the status that each member reports.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

/// The state of a cluster as collected by an observer, which is `patronictl` or the agent that serves the dashboard.
package struct ClusterFacts: Sendable {
    package var scope: String
    package var cluster: Cluster
    package var settings: ClusterSettings
    /// The time of the observation. All times in this type use the observer's clock.
    package var observedAt: WallTime
    /// The error that prevents reading the DCS, if any. If it is set, `cluster` is the last state that was read
    /// successfully.
    package var dcsError: String?
    package var responses: [MemberName: MemberResponse]
    /// The members that have disappeared from the DCS since this process started observing, with the time of their
    /// disappearance.
    package var absentSince: [MemberName: WallTime]
    package var lease: ObservedLeaderLease?

    package init(
        scope: String, cluster: Cluster, settings: ClusterSettings, observedAt: WallTime, dcsError: String? = nil,
        responses: [MemberName: MemberResponse] = [:], absentSince: [MemberName: WallTime] = [:],
        lease: ObservedLeaderLease? = nil
    ) {
        self.scope = scope
        self.cluster = cluster
        self.settings = settings
        self.observedAt = observedAt
        self.dcsError = dcsError
        self.responses = responses
        self.absentSince = absentSince
        self.lease = lease
    }
}

extension ClusterFacts {
    /// The cluster with the failures and LSNs that the replicas' agents report. A member key can be `loop_wait` old.
    var clusterWithLiveFailures: Cluster {
        var updated = cluster
        for (index, member) in cluster.members.enumerated() where member.role == .replica && member.state == .running {
            guard let response = responses[member.name], let status = response.reportedStatus, status.role == .replica
            else { continue }
            if status.peer.position ?? .zero > member.position ?? .zero {
                updated.members[index].updatePositions(from: status)
            }
            // Patroni 3.0.2 reports no replication state, but its upstream lists the connection.
            if member.runsPatroni, member.replicationState == nil,
                responses.values.contains(where: {
                    $0.reportedStatus?.streams.contains { $0.name.matches(member.name) } == true
                })
            {
                updated.members[index].replicationState = "streaming"
            }
            guard response.diagnosis?.health != nil else { continue }
            updated.members[index].state = status.state ?? member.state
            if status.replicationState == nil { updated.members[index].replicationState = nil }
        }
        return updated
    }
}

/// The leader's lease: how long it can remain the leader without renewing the leader lock.
package struct ObservedLeaderLease: Sendable, Hashable {
    package var holder: MemberName
    package var expiresAt: WallTime
    package var ttl: Duration

    package init(holder: MemberName, expiresAt: WallTime, ttl: Duration) {
        self.holder = holder
        self.expiresAt = expiresAt
        self.ttl = ttl
    }
}

/// One member's responses to the REST requests of `patronictl` or the dashboard.
package struct MemberResponse: Sendable {
    package enum Status: Sendable {
        /// The body of `GET /patroni`.
        case reachable(JSON)
        case unreachable(String)
    }

    package var status: Status { didSet { reportedStatus = statusPage.flatMap(ReportedStatus.init) } }
    private(set) var reportedStatus: ReportedStatus?
    /// The body of the member's `GET /why` response, which explains its recent decisions. It is nil if the member has
    /// no flight record or was not queried.
    package var whyResponse: JSON? { didSet { diagnosis = whyResponse.map(MemberDiagnosis.init) } }
    package private(set) var diagnosis: MemberDiagnosis?
    /// The result of `GET /writes`, or nil if the member was not queried or does not have that endpoint.
    package var writeReport: WriteReport?
    /// How far the member's clock is ahead of the local clock.
    package var clockAhead: Duration
    /// When ``status`` arrived, if the other responses have delayed the assessment.
    package var receivedAt: WallTime?

    package init(
        status: Status, whyResponse: JSON? = nil, writeReport: WriteReport? = nil, clockAhead: Duration = .zero
    ) {
        self.status = status
        self.whyResponse = whyResponse
        self.writeReport = writeReport
        self.clockAhead = clockAhead
        diagnosis = whyResponse.map(MemberDiagnosis.init)
        reportedStatus = statusPage.flatMap(ReportedStatus.init)
    }

    /// Returns how far the member's clock is ahead of the local time `now`. Returns nil if the `GET /why` response has
    /// no timestamp.
    package static func clockAhead(in why: JSON, of now: WallTime) -> Duration? {
        why["at"]?.wallTime.map { $0 - now }
    }

    package var statusPage: JSON? { if case .reachable(let page) = status { page } else { nil } }
    package var requestError: String? { if case .unreachable(let why) = status { why } else { nil } }
    package var role: MemberRole? { reportedStatus?.role }
    package var acceptsWrites: Bool { role == .primary && reportedStatus?.state == .running }
    package var isFailsafeActive: Bool { reportedStatus?.isFailsafeActive == true }
    package var isReplayPaused: Bool { reportedStatus?.isReplayPaused == true }

    /// When the member last reached the DCS.
    package var dcsLastSeen: WallTime? {
        guard let seconds = reportedStatus?.peer.dcsLastSeen, seconds > 0 else { return nil }
        return WallTime(secondsSince1970: seconds) - clockAhead
    }
}

extension Cluster {
    /// Returns the cluster state updated with the members' REST responses. While the DCS is unreachable, these
    /// responses are more recent than the last known DCS contents.
    package func updated(with responses: [MemberName: MemberResponse]) -> Cluster {
        var cluster = self
        if let leader, responses[leader.name]?.role == .replica { cluster.leader = nil }
        for (place, member) in members.enumerated() {
            guard let response = responses[member.name], let status = response.reportedStatus else { continue }
            (cluster.members[place].role, cluster.members[place].state) = (status.role, status.state)
            cluster.members[place].timeline = status.peer.timeline
            cluster.members[place].replicationState = status.replicationState
            cluster.members[place].updatePositions(from: status)
            if response.acceptsWrites {
                cluster.leader = Leader(name: member.name)
                cluster.status.leaderLSN = cluster.members[place].position
            }
        }
        return cluster
    }
}
