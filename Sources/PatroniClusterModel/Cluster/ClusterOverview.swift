// The cluster overview that `GET /cluster` and patronictl show: each member's role, state and lag.

import PatroniSupport

/// One row per member, plus maintenance mode and any scheduled switchover.
package struct ClusterOverview: Sendable, Hashable {
    package struct Row: Sendable, Hashable {
        package var name: MemberName
        package var role: Role
        /// The text for the State column. For a replica, this is its replication state if known. Otherwise it is the
        /// member state, or empty if that is unknown too (API-095).
        package var state: String
        package var apiURL: String?
        package var endpoint: Endpoint?
        package var timeline: Timeline?
        package var pendingRestart: Bool
        package var pendingRestartReason: JSONObject?
        package var scheduledRestart: JSONObject?
        package var tags: JSONObject
        package var site: Site?
        /// The member's fencing mechanisms, for display only. `GET /cluster` omits them to stay compatible with
        /// Patroni.
        package var fencingMechanisms: String?
        /// The replication progress, or nil for the leader.
        package var progress: ReplicationProgress?
        package var rebuild: RebuildProgress?
    }

    package enum Role: String, Sendable, Hashable {
        case leader
        case standbyLeader = "standby_leader"
        case syncStandby = "sync_standby"
        case quorumStandby = "quorum_standby"
        case replica
    }

    /// The replication progress of a replica.
    package struct ReplicationProgress: Sendable, Hashable {
        package var received: PositionWithLag
        package var replayed: PositionWithLag
        /// The larger of the received and replayed LSN, as reported by the member.
        package var furthest: PositionWithLag
    }

    /// An LSN and its lag behind the LSN that the leader last reported.
    package enum PositionWithLag: Sendable, Hashable {
        case unknown
        case known(LSN, lag: ByteCount)

        package var lag: ByteCount? { if case .known(_, let lag) = self { lag } else { nil } }

        package init(_ position: LSN?, leader: LSN) {
            guard let position, position != .zero else {
                self = .unknown
                return
            }
            self = .known(position, lag: position.lag(behind: leader))
        }
    }

    package struct ScheduledSwitchover: Sendable, Hashable {
        package var at: ScheduledTime
        package var from: MemberName?
        package var to: MemberName?
        package var site: Site?

        /// The candidate or the site, as shown to operators (NEXT-016).
        package var target: String? { to?.text ?? site.map { "site \($0)" } }
    }

    /// The members, sorted by name.
    package var rows: [Row]
    package var isPaused: Bool
    package var scheduledSwitchover: ScheduledSwitchover?

    package init(cluster: Cluster, settings: ClusterSettings) {
        rows = cluster.members.map { Row($0, cluster, settings) }.sorted { $0.name < $1.name }
        isPaused = settings.isPaused
        scheduledSwitchover = cluster.failover.flatMap { request in
            request.scheduledAt.map {
                ScheduledSwitchover(at: $0, from: request.leader, to: request.candidate, site: request.site)
            }
        }
    }

    /// Returns the overview as JSON. The REST API passes `scope`, which becomes the last field (API-101).
    /// `includingFencingMechanisms` adds each member's fencing mechanisms, and is used only for display.
    package func json(scope: String? = nil, includingFencingMechanisms: Bool = false) -> JSONObject {
        var out: JSONObject = [
            "members": .array(rows.map { .object($0.json(includingFencingMechanisms: includingFencingMechanisms)) })
        ]
        if isPaused { out["pause"] = true }
        if let scheduledSwitchover { out["scheduled_switchover"] = .object(scheduledSwitchover.json) }
        out["scope"] = scope.map(JSON.string)
        return out
    }
}

extension ClusterOverview.Row {
    fileprivate init(_ member: Member, _ cluster: Cluster, _ settings: ClusterSettings) {
        let isLeader = cluster.leader?.name == member.name
        name = member.name
        if isLeader {
            role = settings.isStandbyCluster ? .standbyLeader : .leader
        } else if settings.isSynchronous, cluster.sync.hasStandby(member.name) {
            role = settings.synchronousMode == .quorum ? .quorumStandby : .syncStandby
        } else {
            role = .replica
        }
        let state = member.state?.rawValue ?? ""
        // A replica can stream before it accepts connections.
        self.state = role == .leader || member.state == .starting ? state : member.replicationState ?? state
        apiURL = member.apiURL
        endpoint = member.endpoint
        timeline = member.timeline
        pendingRestart = member.pendingRestart
        pendingRestartReason = member.pendingRestartReason
        scheduledRestart = member.scheduledRestart
        tags = member.tags.values
        site = member.site
        rebuild = member.rebuild
        fencingMechanisms = member.fencingMechanisms
        let leader = cluster.status.leaderLSN ?? .zero
        progress =
            isLeader
            ? nil
            : ClusterOverview.ReplicationProgress(
                received: .init(member.receivedPosition, leader: leader),
                replayed: .init(member.replayedPosition, leader: leader),
                furthest: .init(member.position, leader: leader))
    }

    fileprivate func json(includingFencingMechanisms: Bool) -> JSONObject {
        var out: JSONObject = [
            "name": .string(name.text), "role": .string(role.rawValue), "state": .string(state),
            "api_url": .init(apiURL),
        ]
        if let endpoint {
            out["host"] = .string(endpoint.host)
            out["port"] = .int(Int64(endpoint.port))
        }
        out["timeline"] = timeline.map { .int(Int64($0.rawValue)) }
        if pendingRestart {
            out["pending_restart"] = true
            out["pending_restart_reason"] = pendingRestartReason.map(JSON.object)
        }
        out["scheduled_restart"] = scheduledRestart.map(JSON.object)
        if !tags.isEmpty { out["tags"] = .object(tags) }
        out["site"] = site.map { .string($0.text) }
        out["rebuild"] = rebuild?.json
        if includingFencingMechanisms { out["guards"] = fencingMechanisms.map(JSON.string) }
        if let progress {
            for (name, distance) in [
                ("receive_", progress.received), ("replay_", progress.replayed), ("", progress.furthest),
            ] {
                switch distance {
                case .unknown:
                    out["\(name)lsn"] = "unknown"
                    out["\(name)lag"] = "unknown"
                case .known(let position, let lag):
                    out["\(name)lag"] = .int(lag.bytes)
                    out["\(name)lsn"] = .string(position.description)
                }
            }
        }
        return out
    }
}

extension ClusterOverview.ScheduledSwitchover {
    fileprivate var json: JSONObject {
        var out: JSONObject = ["at": .string(at.iso8601Text)]
        out["from"] = from.map { .string($0.text) }
        out["to"] = target.map(JSON.string)
        return out
    }
}
