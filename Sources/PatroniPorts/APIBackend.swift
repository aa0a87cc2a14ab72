// What the REST API needs done by the agent. Everything that only reads or checks stays in PatroniAPI.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

/// The agent, seen from the REST API. No call may wait for longer than its own deadline.
package protocol APIBackend: Sendable {
    /// Asks PostgreSQL how it is, within two seconds, without disturbing the loop.
    func readServer() async -> ServerReading
    /// Does a new client's write get through? Nil: this member is no primary.
    func tryWriting(_ kind: WriteTrialKind) async -> WriteReport?
    /// The last changes at this member.
    func flightLog() async -> FlightLog

    /// Where a setting's value comes from; nil: there is no setting of this name.
    func explain(_ setting: String) async -> SettingExplanation?

    /// Ends of this member's WAL that were thrown away, the newest first.
    func losses() async -> [LostTail]
    /// With the changes one by one.
    func lostChanges() async -> [LostChanges]

    // MARK: the store

    func readCluster() async throws(StoreFailure) -> Cluster
    /// A nil version writes unconditionally.
    func writeConfiguration(_ values: JSONObject, ifVersion: KeyVersion?) async -> WriteOutcome
    /// A nil request clears the key; a nil version writes unconditionally.
    func writeFailover(_ request: FailoverRequest?, ifVersion: KeyVersion?) async -> WriteOutcome

    // MARK: the loop

    /// Starts a turn now.
    func wakeLoop()
    /// Reads the configuration file again, as SIGHUP does.
    func reload()
    /// What the members answer when asked directly, within two seconds.
    func peerStatus(of members: [Member]) async -> [PeerStatus]
    /// A JSON page of another member's REST API, such as `why`; nil: no answer.
    func page(_ path: String, of member: Member) async -> JSON?

    // MARK: PostgreSQL

    /// Restarts now, if the request's conditions are met.
    func restart(_ request: RestartRequest) async -> RestartOutcome
    /// False: another restart is scheduled already.
    func scheduleRestart(_ request: RestartRequest, at: ScheduledTime) async -> Bool
    /// False: there was none.
    func deleteScheduledRestart() async -> Bool
    /// Nil when it has been started, otherwise the reason why not, in the client's words (API-176).
    func reinitialize(force: Bool, fromLeader: Bool) async -> ReinitRefusal?

    /// Can this member go to a new major version of PostgreSQL? Changes nothing, and takes some seconds.
    func examine(_ question: UpgradeQuestion) async -> UpgradeReport

    /// Takes the notice of a Citus worker's primary, for which this member is the coordinator.
    func take(_ notice: CitusNotice) async

    /// Plays a failed primary for a drill, until another member leads. Nil when it has begun, otherwise the reason why not.
    func playDead() async -> String?

    /// The primary tells this member that it goes on without the store.
    func failsafe(_ notice: FailsafeNotice) async -> FailsafeAnswer
    /// The leader's heartbeat. `version`: that of the `/sync` by which the leader relies on this member.
    func heartbeat(of leader: MemberName, on version: KeyVersion?) async -> HeartbeatAnswer
    /// The leader has stopped PostgreSQL and gives the leader key up.
    func farewell(of leader: MemberName) async
    /// The leader that this member hears; nil: none.
    func heardLeader() async -> MemberName?
}

/// What became of an immediate restart; the words are for the client (API-167, API-168).
package enum RestartOutcome: Sendable, Hashable {
    case restarted
    /// Such as "restart conditions are not satisfied", "postgres is still starting", "restart failed".
    case notDone(String)
}

/// The body of `POST /failsafe` (API-179).
package struct FailsafeNotice: Sendable, Hashable {
    package var name: MemberName
    package var connectionURL: String?
    package var apiURL: String?
    package var slots: [String: LSN]?

    package init(name: MemberName, connectionURL: String?, apiURL: String?, slots: [String: LSN]? = nil) {
        self.name = name
        self.connectionURL = connectionURL
        self.apiURL = apiURL
        self.slots = slots
    }

    /// Nil when the body has no name.
    package init?(body: JSONObject) {
        guard let name = body["name"]?.string, !name.isEmpty else { return nil }
        self.name = MemberName(name)
        connectionURL = body["conn_url"]?.string
        apiURL = body["api_url"]?.string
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
        return out
    }
}

/// This member's answer to the notice (API-180, API-181, API-203).
package enum FailsafeAnswer: Sendable, Hashable {
    /// The primary may go on. With this member's position, and how long it promises not to take over.
    case accepted(LSN?, for: Duration)
    /// The primary must not go on, because there might be two.
    case refused(FailsafeRefusal)
}
