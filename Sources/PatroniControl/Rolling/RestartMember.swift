// The facts about one member that a rolling restart depends on.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPostgres
import PatroniSupport

/// A member's current status from its REST API. The member key in the DCS can be `loop_wait` old.
struct RestartMember: Sendable, Hashable {
    var name: MemberName
    /// Nil if the agent reports an unknown state.
    var state: MemberState?
    var role: MemberRole?
    var tags: Tags
    var site: Site?
    /// The start time of the postmaster, as reported. It is only compared with other values from the same member.
    var startTime: String?
    /// The value of `server_version_num`.
    var version: Int?
    /// The write LSN of a primary, or the replayed LSN of a replica.
    var position: LSN?
    var isStreaming: Bool
    var isDelayed: Bool
    var hasWatchdogFailed: Bool
    var hasScheduledRestart: Bool
    /// The time of the agent's last DCS read, by the member's clock.
    var dcsLastSeen: Int64?
    /// The standbys that `synchronous_standby_names` currently matches.
    var synchronousStandbys: [MemberName]
    /// The last operation that failed on the member, as reported by `GET /why`.
    var lastFailure: JSON?
    /// Nil unless the node runs the managed etcd.
    var etcdReport: EtcdReport?
    var capabilities: HandoverCapabilities
    var isTakingBackup: Bool
    var hasPendingRestart: Bool
    /// The names of the parameters that are pending a restart.
    var pendingParameters: Set<String>
    /// The pending increases and decreases of the parameters that must not be lower on a replica than on the primary.
    var raisedLimits: Set<String> = []
    var loweredLimits: Set<String> = []

    /// `page` is the response to `GET /patroni`, and `why` is the response to `GET /why`.
    init(_ name: MemberName, page: JSON, why: JSON?) {
        self.name = name
        state = page["state"]?.string.flatMap(MemberState.init(rawValue:))
        role = page["role"]?.string.flatMap(MemberRole.init(parsing:))
        tags = Tags(page["tags"]?.object ?? JSONObject())
        site = Site(named: page["site"]?.string)
        startTime = page["postmaster_start_time"]?.string
        version = page["server_version"]?.int.map { Int($0) }
        position = (page["xlog"]?["location"] ?? page["xlog"]?["replayed_location"])?.int.flatMap(LSN.init(number:))
        isStreaming = page["replication_state"]?.string == "streaming"
        // Patroni does not report the delay. Any of its replicas that cannot be promoted might be delayed.
        isDelayed = why?["recent"] == nil ? !tags.isEligibleForPromotion : why?["apply_delay"]?.string != nil
        hasWatchdogFailed = page["watchdog_failed"]?.bool ?? false
        hasScheduledRestart = page["scheduled_restart"] != nil
        dcsLastSeen = page["dcs_last_seen"]?.int
        synchronousStandbys = (page["replication"]?.array ?? []).compactMap { sender in
            guard let state = sender["sync_state"]?.string, state != "async" else { return nil }
            return sender["application_name"]?.string.map { MemberName($0) }
        }
        lastFailure = why?["last_failure"]
        etcdReport = EtcdReport(why?["etcd"])
        capabilities = HandoverCapabilities(why: why)
        isTakingBackup = why?["backup"]?["running"]?.bool ?? false
        hasPendingRestart = page["pending_restart"]?.bool ?? false
        let changes = page["pending_restart_reason"]?.object?.pairs ?? []
        pendingParameters = Set(changes.map(\.key))
        for (parameter, change) in changes where ServerParameters.namesOfLimitsThatMustCoverPrimary.contains(parameter)
        {
            guard let old = change["old_value"]?.string.flatMap({ Int($0) }),
                let new = change["new_value"]?.string.flatMap({ Int($0) })
            else { continue }
            if new > old { raisedLimits.insert(parameter) }
            if new < old { loweredLimits.insert(parameter) }
        }
    }

    /// Whether the replica is not expected to keep up with the leader. After a restart, a delayed replica does not
    /// even stream until it has replayed the WAL that it already has.
    var lagsByDesign: Bool { isDelayed || tags.isArchiveOnly }

    /// Whether a restart is pending for any reason other than `parameters`.
    func hasPendingRestart(except parameters: Set<String>) -> Bool {
        hasPendingRestart && (pendingParameters.isEmpty || !pendingParameters.isSubset(of: parameters))
    }
}
