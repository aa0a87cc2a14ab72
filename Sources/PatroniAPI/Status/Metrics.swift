// Renders `GET /metrics` in the Prometheus text format, with Patroni's metric names, types and order.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPorts
import PatroniSupport

enum Metrics {
    /// `writes` is the result of the write probe. It is nil unless this member is a primary.
    static func text(_ snapshot: StatusSnapshot, now: Moment, writes: WriteReport? = nil) -> String {
        let server = ServerSummary(snapshot, now: now)
        var page = Page(snapshot)
        addServerMetrics(snapshot, server, to: &page)
        addReplicationMetrics(server, to: &page)
        addClusterMetrics(snapshot, server, now, to: &page)
        addPostgresStateMetric(server, to: &page)
        page.gauge(
            "patroni_failover_priority",
            "Priority of this member in leader elections. A member with 0 is not eligible.",
            Int64(snapshot.tags.failoverPriority))
        addSealedFailoverMetrics(snapshot, to: &page)
        if let loss = snapshot.lastDivergedWAL?.lossSummary {
            page.gauge(
                "patroni_lost_transactions",
                "Number of transactions that were lost when this member last rejoined the cluster.",
                Int64(loss.transactionCount))
            page.gauge("patroni_lost_rows", "Number of rows changed by the lost transactions.", Int64(loss.rowCount))
        }
        if let isBlocked = writes?.isBlocked {
            page.gauge(
                "patroni_writes_blocked", "Value is 1 if new clients cannot write to the primary, 0 otherwise.",
                isBlocked)
        }
        return page.text
    }

    struct Page {
        let labels: String
        var text = ""

        init(_ snapshot: StatusSnapshot) {
            labels = "{scope=\"\(escaped(snapshot.scope))\",name=\"\(escaped(snapshot.name.text))\"}"
        }

        mutating func add(_ name: String, _ type: String, _ help: String, _ value: String, extra: String? = nil) {
            text += "# HELP \(name) \(help)\n"
            if let extra { text += "# \(extra)\n" }
            text += "# TYPE \(name) \(type)\n\(name)\(labels) \(value)\n"
        }

        mutating func gauge(_ name: String, _ help: String, _ value: Bool) {
            add(name, "gauge", help, value ? "1" : "0")
        }
        mutating func gauge(_ name: String, _ help: String, _ value: Int64) { add(name, "gauge", help, String(value)) }
    }

    private static func addServerMetrics(_ snapshot: StatusSnapshot, _ server: ServerSummary, to page: inout Page) {
        page.add(
            "patroni_version", "gauge", "Patroni version that the agent reports, with two digits for each component.",
            paddedVersion(snapshot.patroniVersion))
        page.gauge(
            "patroni_postgres_running", "Whether PostgreSQL is in the running state (1) or not (0).", server.isRunning)
        page.add(
            "patroni_postmaster_start_time", "gauge",
            "Start time of the postmaster as a Unix timestamp, or 0 if unknown.",
            epochSecondsText(server.queryResult?.postmasterStartTime))
        page.gauge(
            "patroni_primary", "Whether this member has the primary role (1) or not (0).", server.role == .primary)
        var written = LSN.zero
        if case .primary(let position)? = server.queryResult?.recovery { written = position }
        page.add(
            "patroni_xlog_location", "counter",
            "WAL position of the primary in bytes. A replica reports 0.",
            String(written.number))
        page.gauge(
            "patroni_standby_leader", "Whether this member leads a standby cluster (1) or not (0).",
            server.role == .standbyLeader)
        page.gauge(
            "patroni_replica", "Whether this member has the replica role (1) or not (0).", server.role == .replica)
        page.gauge(
            "patroni_sync_standby", "Whether this member is a synchronous standby (1) or not (0).", server.isSyncStandby
        )
        page.gauge(
            "patroni_quorum_standby", "Whether this member is a standby for quorum commit (1) or not (0).",
            server.isQuorumStandby)
    }

    private static func addReplicationMetrics(_ server: ServerSummary, to page: inout Page) {
        page.add(
            "patroni_xlog_received_location", "counter",
            "Position in bytes up to which WAL was received. A primary reports 0.",
            String((server.receivedLSN ?? .zero).number))
        page.add(
            "patroni_xlog_replayed_location", "counter",
            "Position in bytes up to which WAL was replayed. A primary reports 0.",
            String(server.replayedLSN.number))
        page.add(
            "patroni_xlog_replayed_timestamp", "gauge",
            "Commit time of the last replayed transaction as a Unix timestamp, or 0 if there is none.",
            epochSecondsText(server.standbyProgress?.replayedTimestamp))
        page.gauge(
            "patroni_xlog_paused", "Whether WAL replay is paused (1) or not (0).",
            server.standbyProgress?.isReplayPaused ?? false)
        if server.queryResult != nil {
            page.gauge(
                "patroni_postgres_streaming", "Whether the WAL receiver is streaming (1) or not (0).",
                server.standbyProgress?.isStreaming == true)
            page.gauge(
                "patroni_postgres_in_archive_recovery",
                "Whether the replica restores WAL from the archive instead of streaming (1) or not (0).",
                server.standbyProgress?.replicationState == "in archive recovery")
        }
        page.gauge(
            "patroni_postgres_server_version", "PostgreSQL's server_version_num, or 0 if unknown.",
            Int64(server.queryResult?.version ?? 0))
    }

    private static func addClusterMetrics(
        _ snapshot: StatusSnapshot, _ server: ServerSummary, _ now: Moment, to page: inout Page
    ) {
        page.gauge(
            "patroni_cluster_unlocked", "Whether the leader lock is free (1) or held (0).",
            snapshot.cluster?.isLeaderLockFree ?? true)
        page.gauge(
            "patroni_failsafe_mode_is_active", "Whether failsafe mode is currently in effect (1) or not (0).",
            snapshot.isFailsafeActive(at: now))
        page.gauge(
            "patroni_failsafe_mode_enabled", "Whether the failsafe_mode setting is on (1) or off (0).",
            snapshot.settings.isFailsafeModeEnabled)
        page.gauge(
            "patroni_failsafe_member", "Whether the failsafe key lists this member (1) or not (0).",
            snapshot.failsafeMembers?[snapshot.name] != nil)
        page.gauge(
            "patroni_postgres_timeline", "Timeline ID that PostgreSQL reports, or 0 if unknown.",
            Int64(server.queryResult?.timeline?.rawValue ?? 0))
        page.gauge(
            "patroni_dcs_last_seen", "Time of the last response from the DCS as a Unix timestamp.",
            snapshot.dcsLastSeen)
        page.gauge(
            "patroni_pending_restart", "Whether a changed parameter requires a PostgreSQL restart (1) or not (0).",
            !(snapshot.pendingRestartReason?.isEmpty ?? true))
        page.gauge(
            "patroni_is_paused", "Whether the cluster is in maintenance mode (1) or not (0).",
            snapshot.settings.isPaused)
    }

    /// Adds the sealed failover metrics, but only if the settings allow sealed failover, so that other clusters get the
    /// same metrics as from Patroni. An asynchronous cluster reports `patroni_successors` instead of
    /// `patroni_sealed_failover_possible`, because alert rules use the latter to recognize a synchronous cluster.
    private static func addSealedFailoverMetrics(_ snapshot: StatusSnapshot, to page: inout Page) {
        guard snapshot.settings.isSynchronous || snapshot.settings.allowsAsyncSealedFailover else { return }
        let isPossible = snapshot.cluster.map { $0.sealedFailoverObstacleForReports(snapshot.settings) == nil } ?? false
        if snapshot.settings.isSynchronous {
            page.gauge(
                "patroni_sealed_failover_possible",
                """
                Value is 1 if synchronous standbys can be promoted without waiting for the leader lock to expire, 0 \
                otherwise.
                """,
                isPossible)
        } else {
            page.add(
                "patroni_successors", "gauge",
                "Number of asynchronous replicas that can be promoted without waiting for the leader lock to expire.",
                String(isPossible ? snapshot.cluster?.successors.standbys.count ?? 0 : 0))
        }
        page.add(
            "patroni_sealed_takeovers_total", "counter",
            "Number of sealed failovers to this node since the agent started.",
            String(snapshot.sealedFailoverCounts.takeovers))
        page.add(
            "patroni_writes_held_total", "counter",
            "Number of times Postgres was suspended because the DCS was unreachable and too few standbys responded.",
            String(snapshot.sealedFailoverCounts.suspensions))
    }

    /// Adds the `patroni_postgres_state` metric. Its value is the position of the state in `MemberState` (API-126).
    private static func addPostgresStateMetric(_ server: ServerSummary, to page: inout Page) {
        let names = MemberState.allCases.map(metricName)
        let values = names.enumerated().map { "\($0.offset)=\($0.element)" }.joined(separator: ", ")
        let number = server.state.flatMap { MemberState.allCases.firstIndex(of: $0) } ?? -1
        page.add(
            "patroni_postgres_state", "gauge", "State of PostgreSQL as a code, or -1 if unknown.", String(number),
            extra: "Values: \(values)")
    }

    private static func metricName(_ state: MemberState) -> String {
        switch state {
        case .initializing: "initdb"
        case .initdbFailed: "initdb_failed"
        case .runningCustomBootstrap: "custom_bootstrap"
        case .customBootstrapFailed: "custom_bootstrap_failed"
        case .creatingReplica: "creating_replica"
        case .running: "running"
        case .starting: "starting"
        case .startingAfterCustomBootstrap: "bootstrap_starting"
        case .startFailed: "start_failed"
        case .restarting: "restarting"
        case .restartFailed: "restart_failed"
        case .stopping: "stopping"
        case .stopped: "stopped"
        case .stopFailed: "stop_failed"
        case .crashed: "crashed"
        }
    }

    /// Converts `4.1.5` to `040105`, keeping the leading zero (API-102, API-209).
    private static func paddedVersion(_ version: String) -> String {
        version.split(separator: ".").map { part in
            String(repeating: "0", count: max(0, 2 - part.count)) + part
        }.joined()
    }

    /// Formats a time as fractional seconds since 1970, or `0` if it is nil.
    private static func epochSecondsText(_ time: WallTime?) -> String {
        time.map { String(Double($0.microseconds) / 1_000_000) } ?? "0"
    }

    static func escaped(_ label: String) -> String {
        label.escaping(["\\": "\\\\", "\"": "\\\"", "\n": "\\n"])
    }
}
