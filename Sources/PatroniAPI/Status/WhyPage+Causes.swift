// Adds persistent problems, such as a full volume or a failed clone, to the `GET /why` response, so that they stay
// visible while the agent keeps retrying.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPorts
import PatroniSupport

extension WhyPage {
    /// The state of the decision rules at the start of the last recorded HA cycle.
    private var ruleState: RuleState? { flightLog.entries.last { $0.cycle != nil }?.cycle?.ruleState }

    func addPersistentProblems(to page: inout JSONObject) {
        page["full_volume"] = snapshot.diagnosticConditions.directoryOnFullVolume.map(JSON.string)
        page["apply_delay"] = snapshot.diagnosticConditions.recoveryMinApplyDelay.map(JSON.string)
        if [.creatingReplica, .starting, .running].contains(snapshot.state) {
            page["rebuild"] = snapshot.diagnosticConditions.rebuild?.json
        }
        page["rebuild_method"] = snapshot.diagnosticConditions.rebuildMethod.map(JSON.string)
        if snapshot.diagnosticConditions.isRebuildMethodTentative { page["rebuild_method_tentative"] = true }
        if snapshot.backupReplay != nil { page["replaying_backup"] = true }
        page["dcs_write_error"] = snapshot.dcsWriteError.map(JSON.string)
        page["state_since"] = stateSince.map { .string($0.iso8601()) }
        if case .rewind? = snapshot.job { page["rejoining"] = "rewind" }
        if case .checkDivergence? = snapshot.job, snapshot.server == .stopped { page["rejoining"] = "recovery" }
        let failoverSlots = snapshot.diagnosticConditions.failoverSlots
        if !failoverSlots.isEmpty { page["failover_slots"] = .array(failoverSlots.map(JSON.string)) }
        let logicalSlots = snapshot.diagnosticConditions.permanentLogicalSlots.sorted { $0.key < $1.key }
        if !logicalSlots.isEmpty {
            page["usable_slots"] = .object(JSONObject(logicalSlots.map { ($0.key, .bool($0.value)) }))
        }
        // Report a clone failure only while the member has no usable data. If a reinitialization was refused, the
        // existing data is still in place.
        if snapshot.state == .creatingReplica || snapshot.role == .uninitialized {
            page["clone_failure"] = ruleState?.cloneFailure.map { .string($0.reason) }
        }
    }

    /// The reason why this member cannot rejoin the cluster after its timeline has diverged, or nil if there is none.
    /// It takes precedence over PostgreSQL start failures, which are only a symptom.
    var rewindProblem: ReportedMemberProblem? {
        guard snapshot.state != .creatingReplica,
            snapshot.server.running.map({ $0.isStreaming || $0.isPrimary }) != true
        else { return nil }
        switch ruleState?.divergence {
        case .rewindFailed(let why)?: return ReportedMemberProblem(.needsReinit(why), of: snapshot.name)
        case .diverged?:
            return snapshot.diagnosticConditions.rewindObstacle.map {
                ReportedMemberProblem("could not run pg_rewind: \($0)")
            }
        default: return nil
        }
    }
}
