// Evaluates health checks: maps a status snapshot, the time and a path to 200 or 503. Load balancers use only the
// status code.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPorts
import PatroniSupport

/// Decides whether each health check endpoint passes, given a status snapshot. It performs no I/O.
struct HealthCheck: Sendable {
    /// The query parameters of a check. Only the first value of each key is used.
    typealias Query = [(name: String, value: String)]

    private let snapshot: StatusSnapshot
    private let now: Moment
    private let server: ServerSummary

    init(_ snapshot: StatusSnapshot, now: Moment) {
        self.snapshot = snapshot
        self.now = now
        server = ServerSummary(snapshot, now: now)
    }

    /// Returns whether the health check at this path depends on the leader lock rather than on the state of PostgreSQL.
    static func isLeaderCheck(_ path: String) -> Bool {
        path == "/" || path.containsBytes("leader") || path.containsBytes("master") || path.containsBytes("primary")
            || path.containsBytes("read-write")
    }

    /// Returns whether the health check at `path` passes (HTTP 200) or fails (503). The path is matched by substring,
    /// in the order of the conditions below (API-035 to API-046, API-192).
    func passes(_ path: String, _ query: Query = []) -> Bool {
        let path = path == "/" ? "/primary" : path
        let leader = leaderCheckResults
        if path.containsBytes("standby_leader") || path.containsBytes("standby-leader") {
            return leader.isStandbyLeader
        }
        if path.containsBytes("leader") { return leader.isLeader }
        if path.containsBytes("master") || path.containsBytes("primary") || path.containsBytes("read-write") {
            return leader.isPrimary
        }
        return passesNonLeaderCheck(path, query, leader) && matchesTagParameters(query)
    }

    private func passesNonLeaderCheck(_ path: String, _ query: Query, _ leader: LeaderCheckResults) -> Bool {
        let replica = { passesReplicaCheck(query, leader) }
        let leads = leader.isPrimary || leader.isStandbyLeader && !snapshot.hasDiverged
        if path.containsBytes("replica") { return replica() }
        if path.containsBytes("read-only"), !path.containsBytes("sync"), !path.containsBytes("quorum") {
            return leads || replica()
        }
        if path.containsBytes("health") { return server.isRunning }
        // The remaining checks fail if the DCS is unreachable, because only the DCS records which standbys are
        // synchronous (API-046, API-199).
        guard snapshot.cluster != nil else { return false }
        switch path {
        case "/sync", "/synchronous": return server.isSyncStandby && replica()
        case "/quorum": return server.isQuorumStandby && replica()
        case "/async", "/asynchronous": return !server.isSyncStandby && !server.isQuorumStandby && replica()
        case "/read-only-quorum": return leads || server.isQuorumStandby && replica()
        case "/read-only-sync", "/read-only-synchronous": return leads || server.isSyncStandby && replica()
        default: return false
        }
    }

    // MARK: Leader checks

    private struct LeaderCheckResults {
        var isLeader = false
        var isPrimary = false
        var isStandbyLeader = false
        /// Whether the replica checks must fail. It is set for the leader of a standby cluster, which is in recovery
        /// but does not count as a replica (API-050).
        var failsReplicaChecks = false
    }

    private var leaderCheckResults: LeaderCheckResults {
        // If the cluster is in maintenance mode and the DCS is unreachable, the leader lock cannot be renewed, so the
        // result depends only on the role of PostgreSQL (API-051).
        if snapshot.cluster == nil, snapshot.settings.isPaused {
            return LeaderCheckResults(
                isLeader: server.role == .primary || server.role == .standbyLeader,
                isPrimary: server.role == .primary, isStandbyLeader: server.role == .standbyLeader)
        }
        guard snapshot.isLeader(at: now) else { return LeaderCheckResults() }
        guard snapshot.settings.isStandbyCluster else {
            // Do not report the leader as primary while it is still replaying its local WAL. A restarted replica can
            // win the leader lock long before it has replayed the acknowledged commits in its `pg_wal`.
            let hasReplayed = server.standbyProgress?.endOfLocalWAL == nil
            return LeaderCheckResults(isLeader: true, isPrimary: hasReplayed && !snapshot.areWritesSuspended)
        }
        return LeaderCheckResults(
            isLeader: true, isStandbyLeader: server.role == .replica || server.role == .standbyLeader,
            failsReplicaChecks: true)
    }

    // MARK: Replica checks

    /// Returns whether this is a running replica that accepts load-balanced traffic and is within the lag limit
    /// (API-047 to API-050).
    private func passesReplicaCheck(_ query: Query, _ leader: LeaderCheckResults) -> Bool {
        guard !leader.failsReplicaChecks, server.role == .replica, server.isRunning,
            !snapshot.tags.excludesLoadBalancing, !isReplayingBackup, !snapshot.hasDiverged
        else { return false }
        if let desired = Self.value("replication_state", query), desired != server.standbyProgress?.replicationState {
            return false
        }
        guard let limit = Self.value("lag", query).flatMap({ SettingNumberParser.integer($0, unit: "B") }) else {
            return true
        }
        return !isLagging(from: server.replayedLSN, limit: limit)
    }

    /// Whether the replica is being rebuilt from a backup, and does not listen on its configured port yet.
    private var isReplayingBackup: Bool { snapshot.backupReplay != nil }

    private func isLagging(from position: LSN, limit: Int64) -> Bool {
        let leader = snapshot.leaderPosition(server)
        guard leader != .zero else { return false }
        // Use signed arithmetic, because a negative limit is allowed and makes the check fail.
        return leader.number.subtractingReportingOverflow(position.number).partialValue > limit
    }

    /// Returns whether every `tag_<name>=<value>` parameter matches (API-053).
    private func matchesTagParameters(_ query: Query) -> Bool {
        var seen: Set<String> = []
        for (name, value) in query where name.hasPrefix("tag_") && seen.insert(name).inserted {
            guard let tag = snapshot.tags.values[String(name.dropFirst(4))], !tag.isNull else { return false }
            if Self.text(ofTag: tag) != value { return false }
        }
        return true
    }

    private static func text(ofTag tag: JSON) -> String {
        switch tag {
        case .string(let text): text
        default: tag.text(.spaceAfterSeparators).lowercased()
        }
    }

    // MARK: Probes

    /// Whether the HA loop is still running, as reported by `/liveness`. The loop counts as stuck once its next cycle
    /// is overdue by `ttl` on a primary, or by twice `ttl` on a replica (API-056).
    var isLoopAlive: Bool {
        if snapshot.settings.isPaused { return true }
        let isPrimary = snapshot.role == .primary && snapshot.server.hasPostmaster
        let timeout = isPrimary ? snapshot.settings.ttl : snapshot.settings.ttl + snapshot.settings.ttl
        return now < snapshot.nextCycleDueAt + timeout
    }

    /// Evaluates `/readiness`. Returns why the member is not ready, or nil if it is ready (API-057 to API-059).
    ///
    /// A leader is not ready if its PostgreSQL is down or unresponsive. Kubernetes then removes the pod from Services
    /// immediately, although its role label remains until the leader lock expires.
    func notReadyReason(_ query: Query = []) -> String? {
        if leaderCheckResults.isLeader {
            return server.isRunning ? nil : "PostgreSQL on the leader is not running (state: \(server.stateText))"
        }
        if snapshot.state != .running { return "PostgreSQL is not running" }
        guard server.standbyProgress?.isStreaming == true else {
            return "PostgreSQL replication state is not streaming"
        }
        if isReplayingBackup { return "PostgreSQL is replaying the WAL since the restored backup" }
        if snapshot.cluster == nil, server.standbyProgress?.latestUpstreamLSN == nil {
            return snapshot.isFailsafeActive(at: now) ? nil : "DCS is not accessible"
        }
        let mode = Self.value("mode", query) == "write" ? "write" : "apply"
        let position = mode == "write" ? server.receivedLSN ?? .zero : server.replayedLSN
        let limit =
            Self.value("lag", query).flatMap { SettingNumberParser.integer($0, unit: "B") }
            ?? snapshot.settings.maximumLagOnFailover.bytes
        let lag = snapshot.leaderPosition(server).number - position.number
        return lag > limit ? "Replication \(mode) lag \(lag) exceeds maximum allowable \(limit)" : nil
    }

    private static func value(_ name: String, _ query: Query) -> String? { query.first { $0.name == name }?.value }
}

extension String {
    /// Returns whether the string contains `word`, comparing bytes. The standard `contains` compares characters, which
    /// takes longer than the rest of a health check.
    fileprivate func containsBytes(_ word: String) -> Bool { withCString { strstr($0, word) != nil } }
}
