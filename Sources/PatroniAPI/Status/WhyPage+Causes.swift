// Causes that outlast a single HA loop cycle. The agent's retries would otherwise hide them.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPorts
import PatroniSupport

extension WhyPage {
    /// The agent's memory at the start of the last recorded cycle.
    private var ruleState: RuleState? { log.entries.last { $0.cycle != nil }?.cycle?.ruleState }

    func addCauses(to page: inout JSONObject) {
        page["full_volume"] = snapshot.conditions.directoryOnFullVolume.map(JSON.string)
        page["apply_delay"] = snapshot.conditions.applyDelay.map(JSON.string)
        // A reinitialization that was refused has left the data in place.
        if snapshot.state == .creatingReplica || snapshot.role == .uninitialized {
            page["clone_failure"] = ruleState?.cloneFailure.map { .string($0.reason) }
        }
    }

    /// Why this member cannot rejoin the cluster. Takes precedence over the failed starts that follow from it.
    var rewindProblem: ReportedTrouble? {
        guard snapshot.state != .creatingReplica,
            snapshot.server.running.map({ $0.isStreaming || $0.isPrimary }) != true
        else { return nil }
        switch ruleState?.divergence {
        case .rewindFailed(let why)?: return ReportedTrouble(.needsReinit(why), of: snapshot.name)
        case .diverged?:
            return snapshot.conditions.rewindObstacle.map { ReportedTrouble("could not run pg_rewind: \($0)") }
        default: return nil
        }
    }
}
