// What the status page says about PostgreSQL, worked out once from a snapshot; health checks, JSON and metrics share it.

import PatroniClusterModel
import PatroniSupport

/// The server's part of the status: SQL's answer, or what the agent believes when there is none.
package struct ServerSummary: Sendable {
    /// SQL's answer; nil when there was none, or when the loop stands still and the answer may belong to an earlier role.
    package let answer: RunningServer?
    /// Nil is `unknown`: it should be running, but SQL gives no answer (API-066).
    package let state: MemberState?
    package let role: MemberRole
    package let isSyncStandby: Bool
    package let isQuorumStandby: Bool

    package init(_ snapshot: StatusSnapshot, now: Moment) {
        let answer = snapshot.asksServer && snapshot.isCurrent(at: now) ? snapshot.server.running : nil
        self.answer = answer
        if let answer {
            state = snapshot.state
            if answer.isPrimary {
                role = .primary
            } else {
                role = snapshot.settings.isStandbyCluster ? snapshot.role : .replica
            }
        } else {
            state = snapshot.state == .running ? nil : snapshot.state
            role = snapshot.role
        }
        let isListed =
            answer != nil && role == .replica && snapshot.settings.isSynchronous
            && snapshot.cluster?.sync.hasStandby(snapshot.name) == true
        isSyncStandby = isListed && snapshot.settings.synchronousMode == .on
        isQuorumStandby = isListed && snapshot.settings.synchronousMode == .quorum
    }

    package var stateText: String { state?.rawValue ?? "unknown" }
    package var isRunning: Bool { state == .running }
    package var standby: StandbyProgress? { answer?.standby }
    /// The position that a standby shows as received: without one, the replayed position (API-071).
    package var received: LSN? { standby.map { max($0.received ?? $0.replayed, $0.endOfLocalWAL ?? .zero) } }
    package var replayed: LSN { standby?.replayed ?? .zero }
}

extension StatusSnapshot {
    /// The newest known position of the leader; zero when unknown (API-048, API-200).
    package func leaderPosition(_ server: ServerSummary) -> LSN {
        max(cluster?.status.position ?? .zero, server.standby?.latestUpstreamEnd ?? .zero)
    }
}
