// The operations that the REST API needs from the agent. Logic that only reads or validates stays in PatroniAPI.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

/// The agent's interface for the REST API. No call is allowed to block beyond its own deadline.
package protocol APIBackend: Sendable {
    /// Queries the status of PostgreSQL within two seconds, independently of the HA loop.
    func readPostgresStatus() async -> ServerStatusQueryResult
    /// Probes whether a new client can write. Returns nil if this member is not a primary.
    func probeWrite(_ kind: WriteProbeKind) async -> WriteReport?
    /// Runs the diagnostic checks of this node within two seconds.
    func checkHealth(_ freshness: Freshness) async -> MemberHealth
    /// Compares the local WAL with that of the standby cluster's source. Returns nil except on a running standby leader.
    func checkSource() async -> SourceReport?
    /// Returns this member's recent flight record entries.
    func flightLog() async -> FlightLog

    /// Explains where a setting's value comes from. Returns nil if there is no such setting.
    func explain(_ setting: String) async -> SettingExplanation?

    /// Returns the records of diverged WAL that this member has discarded, newest first.
    func divergedWALRecords() async -> [DivergedWAL]
    /// Returns the records of discarded diverged WAL, each with its decoded transactions.
    func lostTransactions() async -> [LostChanges]

    // MARK: DCS

    func readCluster() async throws(DCSError) -> Cluster
    /// Writes the dynamic configuration to the DCS. If `ifVersion` is nil, the write is unconditional.
    func writeConfiguration(_ values: JSONObject, ifVersion: KeyVersion?) async -> WriteOutcome
    /// Writes the `failover` key, or clears it if `request` is nil. If `ifVersion` is nil, the write is unconditional.
    func writeFailover(_ request: FailoverRequest?, ifVersion: KeyVersion?) async -> WriteOutcome

    // MARK: HA loop

    /// Starts an HA cycle immediately.
    func wakeLoop()
    /// Reads the configuration file again, as SIGHUP does.
    func reloadConfiguration()
    /// Queries the status of the members directly, within two seconds.
    func peerStatus(of members: [Member]) async -> [PeerStatus]
    /// Fetches a JSON endpoint, such as `why`, from another member's REST API. Returns nil if there is no response.
    func fetchJSON(_ path: String, from member: Member) async -> JSON?

    // MARK: PostgreSQL

    /// Restarts now, if the request's conditions are met.
    func restart(_ request: RestartRequest) async -> RestartOutcome
    /// Returns why no restart can be scheduled or deleted any more, or nil unless the agent is shutting down.
    func shutdownRefusal() async -> String?
    /// Schedules a restart. Returns false if another restart is already scheduled.
    func scheduleRestart(_ request: RestartRequest, at: ScheduledTime) async -> Bool
    /// Deletes the scheduled restart. Returns false if there was none.
    func deleteScheduledRestart() async -> Bool
    /// Starts a reinitialization. Returns nil on success, or otherwise the error message for the client (API-176).
    func reinitialize(_ request: ReinitRequest) async -> ReinitRefusal?

    /// Checks whether this member can be upgraded to a new major version of PostgreSQL. It changes nothing and takes a
    /// few seconds.
    func checkUpgrade(_ request: UpgradeRequest) async -> PrecheckReport
    /// Checks whether this member is ready for a restore, or lists or deletes the data that restores have replaced.
    func respond(to request: MemberRestoreRequest) async -> PrecheckReport

    /// Handles a notification from a Citus worker's primary. This member is the coordinator.
    func handle(_ notice: CitusWorkerNotification) async

    /// Simulates a primary failure for a drill, until another member is the leader. Returns nil on success, or
    /// otherwise the reason for refusing.
    func startFailoverDrill() async -> String?

    /// Handles a primary's request to continue without the DCS.
    func handleFailsafe(_ notice: FailsafeRequest) async -> FailsafeConsent
    /// Handles a heartbeat from the leader. `version` is the version of the takeover list (the standbys that can take
    /// over in a sealed failover) that the leader relies on.
    func handle(_ heartbeat: HeartbeatMessage) async -> HeartbeatResponse
    /// Handles the notification that the leader has stopped PostgreSQL and is releasing the leader lock.
    func handleStepDown(of leader: MemberName, leaseID: String?) async
    /// Runs a check for another agent, within two seconds.
    func run(_ probe: MemberProbe) async -> MemberProbe.Result
    /// Returns the leader that this member can reach, or nil if there is none.
    func reachableLeader() async -> MemberName?
}

/// The outcome of an immediate restart (API-167, API-168).
package enum RestartOutcome: Sendable, Hashable {
    case restarted
    /// The restart did not happen. The message is for the client, such as "restart conditions are not satisfied",
    /// "postgres is still starting" or "restart failed".
    case notRestarted(String)
}

/// The body of `POST /failsafe` (API-179).
package struct FailsafeRequest: Sendable, Hashable {
    package var name: MemberName
    package var connectionURL: String?
    package var apiURL: String?
    package var slots: [String: LSN]?
    /// Identifies the lease that the request extends. Patroni neither sends nor reads it.
    package var leaseID: String?

    package init(
        name: MemberName, connectionURL: String?, apiURL: String?, slots: [String: LSN]? = nil, leaseID: String? = nil
    ) {
        self.leaseID = leaseID
        self.name = name
        self.connectionURL = connectionURL
        self.apiURL = apiURL
        self.slots = slots
    }

    /// Returns nil if the body has no member name.
    package init?(body: JSONObject) {
        guard let name = body["name"]?.string, !name.isEmpty else { return nil }
        self.name = MemberName(name)
        connectionURL = body["conn_url"]?.string
        apiURL = body["api_url"]?.string
        leaseID = body["lease"]?.string
        slots = body["slots"]?.object.map { object in
            Dictionary(
                object.pairs.compactMap { pair in pair.value.int.flatMap(LSN.init(number:)).map { (pair.key, $0) } },
                uniquingKeysWith: { $1 })
        }
    }

    package var json: JSONObject {
        var out: JSONObject = [
            "name": .string(name.text), "conn_url": .init(connectionURL), "api_url": .init(apiURL),
        ]
        if let slots {
            out["slots"] = .object(JSONObject(slots.sorted { $0.key < $1.key }.map { ($0.key, .int($0.value.number)) }))
        }
        out["lease"] = leaseID.map(JSON.string)
        return out
    }
}

/// This member's response to a failsafe request (API-180, API-181, API-203).
package enum FailsafeConsent: Sendable, Hashable {
    /// The primary can continue. The values are this member's LSN and how long it promises not to take over.
    case accepted(LSN?, for: Duration)
    /// The primary must not continue, because that could cause split-brain.
    case refused(FailsafeRefusal)
}
