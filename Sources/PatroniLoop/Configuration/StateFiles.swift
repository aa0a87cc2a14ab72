// The files in the data directory that let the next agent process start while the DCS is unreachable.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Maintains two files in the data directory: a copy of the dynamic configuration, and a marker file that records that
/// the cluster has had other members.
final class StateFiles {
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

    /// Returns whether a previous agent process has recorded that the cluster has other members.
    func loadOtherMembersMarker() async -> Bool {
        guard await host.hasHadOtherMembers(in: config.local.postgres.dataDirectory) else { return false }
        isOtherMembersMarkerSaved = true
        return true
    }

    /// Writes each state file that has unsaved changes. Nothing is written before the database exists, because initdb
    /// requires an empty directory (CFG-288).
    func save() async {
        guard case .initialized = postgres.latest.directory, ruleState.role != .uninitialized,
            !jobs.isRewritingDataDirectory
        else { return }
        if cluster.current?.configuration != nil { await config.saveDynamicConfigurationFile() }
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
        isOtherMembersMarkerSaved = false
    }
}
