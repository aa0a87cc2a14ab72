// The files in the data directory that let the next agent process start while the DCS is unreachable or outdated.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Maintains three files in the data directory: a copy of the dynamic configuration, the last seen DCS state, and a marker
/// file that records that the cluster has had other members.
final class StateFiles {
    private var savedDCSState: LastSeenDCSState?
    private var isSavingDCSState = false
    private var hasReportedSaveFailure = false
    private var isOtherMembersMarkerSaved = false

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let host: any AgentHost
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, ruleState: RuleStateHolder,
        jobs: JobStatus, lease: LeaseStatus, host: any AgentHost, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.ruleState = ruleState
        self.jobs = jobs
        self.lease = lease
        self.host = host
        self.time = time
        self.log = log
    }

    private var now: Moment { time.now }

    private var owner: String { "\(config.local.scope)/\(config.memberName)" }

    var hasSavedPlans: Bool { savedDCSState.map { $0.plans != OperationPlans() } == true }

    /// Restores the DCS state that the previous agent process has seen last. A file of another member is ignored.
    func loadLastSeenDCSState() async {
        let directory = config.local.postgres.dataDirectory
        do throws(FileError) {
            guard let state = try await host.loadLastSeenDCSState(of: owner, in: directory) else { return }
            savedDCSState = state
            cluster.restore(DCSRollbackDetector(lastSeen: state))
        } catch {
            // A member that cannot be promoted would block every election in which it has the most WAL.
            guard config.local.tags.isEligibleForPromotion else {
                return log.warning("this member cannot detect an earlier DCS restore: \(error)")
            }
            // Exiting would be less safe, because the others might then elect a member with less WAL.
            log.warning("assuming that the DCS was restored, until a leader is confirmed: \(error)")
            cluster.restore(.withLostState)
        }
    }

    /// Returns whether a previous agent process has recorded that the cluster has other members.
    func loadOtherMembersMarker() async -> Bool {
        guard await host.hasHadOtherMembers(in: config.local.postgres.dataDirectory) else { return false }
        isOtherMembersMarkerSaved = true
        return true
    }

    /// Writes each state file that has unsaved changes. Nothing is written before the database exists, because initdb
    /// requires an empty directory (CFG-288).
    func save(isolation: isolated any Actor = #isolation) async {
        guard case .initialized = postgres.latest.directory, ruleState.role != .uninitialized,
            !jobs.isRewritingDataDirectory
        else { return }
        saveDCSStateInBackground()
        // The evidence that the file was copied disappears when PostgreSQL starts.
        if cluster.current?.configuration != nil || config.layered.isDynamicCopyIgnored {
            await config.saveDynamicConfigurationFile()
        }
        if lease.current.hasHadOtherMembers == true, !isOtherMembersMarkerSaved {
            let error = await host.recordClusterHasHadOtherMembers(
                in: config.local.postgres.dataDirectory, by: now + .seconds(1), time: time)
            isOtherMembersMarkerSaved = error == nil
            if let error {
                log.warning(
                    """
                    could not record in the data directory that this cluster has more than one member (which makes \
                    split-brain protection mandatory): \(error)
                    """)
            }
        }
    }

    /// Makes the next ``save()`` write all files. Call it after the data directory has been replaced.
    func invalidate() {
        config.invalidateDynamicConfigurationFile()
        (isOtherMembersMarkerSaved, savedDCSState) = (false, nil)
    }

    /// The state changes during a failover, which must not wait for the disk.
    private func saveDCSStateInBackground(isolation: isolated any Actor = #isolation) {
        guard !isSavingDCSState, unsavedDCSState != nil else { return }
        isSavingDCSState = true
        Task {
            _ = isolation
            defer { isSavingDCSState = false }
            while let state = unsavedDCSState {
                let error = await host.saveLastSeenDCSState(
                    state.serialized(for: owner), in: config.local.postgres.dataDirectory, by: now + .seconds(60),
                    time: time)
                defer { hasReportedSaveFailure = error != nil }
                if let error {
                    if !hasReportedSaveFailure { log.warning("could not save the last seen DCS state: \(error)") }
                    return
                }
                savedDCSState = state
            }
        }
    }

    /// During a rollback, the file keeps the state from before it, so that the next agent process detects it too.
    private var unsavedDCSState: LastSeenDCSState? {
        let detector = cluster.rollbackDetector
        guard detector.rollback == nil, cluster.current != nil, !jobs.isRewritingDataDirectory,
            detector.lastSeen != savedDCSState
        else { return nil }
        return detector.lastSeen
    }
}
