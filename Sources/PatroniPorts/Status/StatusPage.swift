// Renders a snapshot as the body of `GET /patroni` and of every health check, with the fields in Patroni's order.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

/// The page's fields (API-066 to API-089).
package enum StatusPage {
    package static func json(_ snapshot: StatusSnapshot, now: Moment) -> JSONObject {
        var out = postgresFields(snapshot, now: now)
        if snapshot.settings.isPaused { out["pause"] = true }
        if snapshot.cluster?.isLeaderLockFree ?? true { out["cluster_unlocked"] = true }
        if snapshot.isFailsafeActive(at: now) {
            out["failsafe_mode_is_active"] = true
            out["failsafe_leader"] = snapshot.failsafeLeader.map { .string($0.text) }
        }
        out["dcs_last_seen"] = .int(snapshot.dcsLastSeen)
        addAgentFields(snapshot, to: &out)
        return out
    }

    /// Returns the fields from the SQL query, or only the state and role if there is no result (API-066 to API-077).
    private static func postgresFields(_ snapshot: StatusSnapshot, now: Moment) -> JSONObject {
        let server = ServerSummary(snapshot, now: now)
        var out = JSONObject()
        out["state"] = .string(server.stateText)
        guard let response = server.queryResult else {
            out["role"] = .string(server.role.rawValue)
            return out
        }
        out["postmaster_start_time"] = response.postmasterStartTime.map(timestamp) ?? .null
        out["role"] = .string(server.role.rawValue)
        out["server_version"] = .int(Int64(response.version))
        out["xlog"] = .object(walPositions(response, server))
        if server.isSyncStandby { out["sync_standby"] = true }
        if server.isQuorumStandby { out["quorum_standby"] = true }
        out["timeline"] = response.timeline.map { .int(Int64($0.rawValue)) } ?? .null
        if let state = server.standbyProgress?.replicationState { out["replication_state"] = .string(state) }
        if server.standbyProgress?.isReplayBlocked == true { out["replay_blocked"] = true }
        out["last_record"] = server.standbyProgress?.lastRecord?.json
        if !snapshot.walSenders.isEmpty { out["replication"] = .array(snapshot.walSenders.map(\.json)) }
        return out
    }

    private static func walPositions(_ response: RunningServer, _ server: ServerSummary) -> JSONObject {
        switch response.recovery {
        case .primary(let position): ["location": .int(position.number)]
        case .standby(let progress):
            [
                "received_location": .int((server.receivedLSN ?? .zero).number),
                "replayed_location": .int(progress.replayed.number),
                "replayed_timestamp": progress.replayedTimestamp.map(timestamp) ?? .null,
                "paused": .bool(progress.isReplayPaused),
            ]
        }
    }

    /// Adds the fields that do not come from SQL (API-082 to API-089).
    private static func addAgentFields(_ snapshot: StatusSnapshot, to out: inout JSONObject) {
        var tags = snapshot.tags.valuesForMemberKey
        if let server = snapshot.server.running, !server.isPrimary,
            PromotionEligibility(snapshot.cluster, snapshot.settings).mustWithdraw(
                snapshot.name, at: server.position, on: server.timeline,
                isUnconfirmedClone: snapshot.isUnconfirmedClone,
                hasFailedPromotion: snapshot.hasFailedPromotion
            )
        {
            (tags["nofailover"], tags["failover_priority"]) = (true, nil)
        }
        if !tags.isEmpty { out["tags"] = .object(tags) }
        out["site"] = snapshot.site.map { .string($0.text) }
        if let identifier = snapshot.systemIdentifier {
            out["database_system_identifier"] = .string(identifier.text)
        }
        if let reason = snapshot.pendingRestartReason, !reason.isEmpty {
            out["pending_restart"] = true
            out["pending_restart_reason"] = .object(reason)
        }
        out["patroni"] = [
            "version": .string(snapshot.patroniVersion), "scope": .string(snapshot.scope),
            "name": .string(snapshot.name.text),
        ]
        if let program = snapshot.programVersion { out["program"] = program.json }
        if let restart = snapshot.scheduledRestart { out["scheduled_restart"] = .object(restart.json) }
        if snapshot.isUnconfirmedClone { out["unconfirmed_clone"] = true }
        if snapshot.hasFailedPromotion { out["promotion_failed"] = true }
        if snapshot.isRecoveringAsLeader { out["recovering_leader"] = true }
        if let sync = snapshot.syncBeforeDCSRestore { out["sync_before_dcs_restore"] = .object(sync.json) }
        if let replaced = snapshot.replacedData { out[ReplacedData.statusPageKey] = try? JSON(encoding: replaced) }
        if snapshot.hasWatchdogFailed { out["watchdog_failed"] = true }
        SlotProblem.add(snapshot.slotProblems, to: &out)
        if snapshot.logQueueSize > 2 {
            out["logger_queue_size"] = .int(Int64(snapshot.logQueueSize))
            if snapshot.logRecordsLost > 0 { out["logger_records_lost"] = .int(Int64(snapshot.logRecordsLost)) }
        }
    }

    /// Formats a time as `2026-11-21 04:55:23.273307+00:00` (API-018).
    private static func timestamp(_ time: WallTime) -> JSON { .string(time.iso8601(separator: " ")) }
}

extension WalSender {
    var json: JSON {
        [
            "usename": .init(user), "application_name": .string(applicationName),
            "client_addr": .init(clientAddress), "state": .init(state), "sync_state": .init(syncState),
            "sync_priority": .int(Int64(syncPriority)),
        ]
    }
}
