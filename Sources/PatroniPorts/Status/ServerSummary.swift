// The PostgreSQL part of the status, derived once from a snapshot and shared by health checks, JSON and metrics.

import PatroniClusterModel
import PatroniSupport

/// The server's status from the SQL query, or from the agent's own state if there is no query result.
package struct ServerSummary: Sendable {
    /// The result of the status query. It is also nil if the HA loop is stuck, because the server's role might have
    /// changed since the query.
    package let queryResult: RunningServer?
    /// The member state. Nil is reported as `unknown`, which means that PostgreSQL should be running but does not
    /// respond (API-066).
    package let state: MemberState?
    package let role: MemberRole
    package let isSyncStandby: Bool
    package let isQuorumStandby: Bool

    package init(_ snapshot: StatusSnapshot, now: Moment) {
        let response = snapshot.shouldQueryServer && snapshot.isHALoopRunning(at: now) ? snapshot.server.running : nil
        self.queryResult = response
        if let response {
            state = snapshot.state
            if response.isPrimary {
                role = .primary
            } else {
                role = snapshot.settings.isStandbyCluster ? snapshot.role : .replica
            }
        } else {
            state = snapshot.state == .running ? nil : snapshot.state
            role = snapshot.role
        }
        let isListed =
            response != nil && role == .replica && snapshot.settings.isSynchronous
            && snapshot.cluster?.sync.hasStandby(snapshot.name) == true
        isSyncStandby = isListed && snapshot.settings.synchronousMode == .on
        isQuorumStandby = isListed && snapshot.settings.synchronousMode == .quorum
    }

    package var stateText: String { state?.rawValue ?? "unknown" }
    package var isRunning: Bool { state == .running }
    package var standbyProgress: StandbyProgress? { queryResult?.standby }
    /// The received LSN to report for a replica. It falls back to the replayed LSN (API-071).
    package var receivedLSN: LSN? { standbyProgress.map { max($0.received ?? $0.replayed, $0.endOfLocalWAL ?? .zero) } }
    package var replayedLSN: LSN { standbyProgress?.replayed ?? .zero }
}

extension StatusSnapshot {
    /// Returns the leader's latest known LSN, or zero if it is unknown (API-048, API-200).
    package func leaderPosition(_ server: ServerSummary) -> LSN {
        max(cluster?.status.leaderLSN ?? .zero, server.standbyProgress?.latestUpstreamLSN ?? .zero)
    }
}
