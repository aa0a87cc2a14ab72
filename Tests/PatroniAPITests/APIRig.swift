// For tests of the whole REST API: a real server on a free port, over an agent that remembers what it was asked.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import Testing

@testable import PatroniAPI

/// An agent that only keeps notes. Its store is a value that tests set.
final class NotingBackend: APIBackend {
    struct Notes {
        var cluster: Result<Cluster, DCSError> = .success(Cluster())
        var calls: [String] = []
        var writeOutcome = WriteOutcome.written(KeyVersion(8))
        /// What the next writes of the configuration meet, before ``writeOutcome``.
        var firstOutcomes: [WriteOutcome] = []
        var peers: [PeerStatus] = []
        var whyResponses: [MemberName: JSON] = [:]
        var fetchedPaths: Set<String> = []
        var restart = RestartOutcome.restarted
        var scheduled = true
        var shutdownRefusal: String?
        var reinitializeRefusal: ReinitRefusal?
        var flight = FlightLog()
        /// What PostgreSQL says; nil: the same as the loop saw.
        var server: ServerStatus?
        var questions = 0
        var writes: WriteReport?
        var health = MemberHealth()
        /// How often it was looked whether writes get through, without writing.
        var looks = 0
        var isServerHung = false
        var hasConnection = true
        var heard: MemberName?
        var lost: [LostChanges] = []
        var heartbeat = HeartbeatResponse.promisedNoTakeover(.seconds(2))
        var failsafe = FailsafeConsent.accepted(LSN(77), for: .seconds(30))
        /// What the loop makes of a failover request.
        var onWake: (@Sendable (inout Cluster) -> Void)?
    }

    let notes = Mutex(Notes())
    let status: StatusHolder

    init(_ status: StatusHolder) { self.status = status }

    var calls: [String] { notes.withLock { $0.calls } }
    func change(_ body: (inout Notes) -> Void) { notes.withLock { body(&$0) } }
    func changeCluster(_ body: (inout Cluster) -> Void) {
        change { notes in
            guard case .success(var cluster) = notes.cluster else { return }
            body(&cluster)
            notes.cluster = .success(cluster)
        }
    }
    private func note(_ call: String) { change { $0.calls.append(call) } }

    func handle(_ notice: CitusWorkerNotification) async {
        note("citus \(notice.kind.rawValue) of \(notice.leader) in group \(notice.group)")
    }

    func checkSource() async -> SourceReport? { nil }
    func checkHealth(_ freshness: Freshness) async -> MemberHealth { notes.withLock { $0.health } }

    func readPostgresStatus() async -> ServerStatusQueryResult {
        let asked = SystemClock().now
        change { $0.questions += 1 }
        while notes.withLock({ $0.isServerHung }) {
            await SystemClock().sleep(until: SystemClock().now + .milliseconds(20))
        }
        let snapshot = status.current
        let notes = notes.withLock { $0 }
        return ServerStatusQueryResult(
            status: notes.hasConnection ? notes.server ?? snapshot.server : nil, walSenders: snapshot.walSenders,
            requestedAt: asked)
    }
    func flightLog() async -> FlightLog { notes.withLock { $0.flight } }
    func explain(_ setting: String) async -> SettingExplanation? {
        SettingExplanation(setting, SettingSources(dynamic: ["ttl": 40], file: [:], environment: [:]))
    }
    func checkUpgrade(_ question: UpgradeRequest) async -> PrecheckReport {
        PrecheckReport([
            Finding(.notice, "asked for \(question.version) in \(question.binDirectory ?? "any place")")
        ])
    }
    func respond(to request: MemberRestoreRequest) async -> PrecheckReport {
        PrecheckReport([Finding(.notice, request.action.rawValue)])
    }
    func readCluster() async throws(DCSError) -> Cluster { try notes.withLock { $0.cluster }.get() }

    func writeConfiguration(_ values: JSONObject, ifVersion: KeyVersion?) async -> WriteOutcome {
        note("config \(values.text()) if \(ifVersion?.text ?? "any")")
        return notes.withLock { $0.firstOutcomes.isEmpty ? $0.writeOutcome : $0.firstOutcomes.removeFirst() }
    }

    func writeFailover(_ request: FailoverRequest?, ifVersion: KeyVersion?) async -> WriteOutcome {
        note("failover \(request?.json.text() ?? "{}") if \(ifVersion?.text ?? "any")")
        let outcome = notes.withLock { $0.writeOutcome }
        if outcome != .conflict { changeCluster { $0.failover = request } }
        return outcome
    }

    func wakeLoop() {
        note("wake")
        if let onWake = notes.withLock({ $0.onWake }) { changeCluster { onWake(&$0) } }
    }

    func reloadConfiguration() { note("reload") }
    func divergedWALRecords() async -> [DivergedWAL] { notes.withLock { $0.lost.map(\.divergedWAL) } }
    func lostTransactions() async -> [LostChanges] { notes.withLock { $0.lost } }

    func fetchJSON(_ path: String, from member: Member) async -> JSON? {
        change { $0.fetchedPaths.insert(String(path.prefix { $0 != "?" })) }
        return notes.withLock { $0.whyResponses[member.name] }
    }
    func probeWrite(_ kind: WriteProbeKind) async -> WriteReport? {
        if kind != .readOnlyCheck {
            note(kind == .commit ? "write" : "periodic write")
        } else {
            change { $0.looks += 1 }
        }
        return notes.withLock { $0.writes }
    }
    func handleStepDown(of leader: MemberName, leaseID: String?) async { note("farewell of \(leader)") }
    func run(_ probe: MemberProbe) async -> MemberProbe.Result {
        probe == .storage ? .init(isStorageWritable: true) : .init(agentID: "\(probe)")
    }
    func reachableLeader() async -> MemberName? { notes.withLock { $0.heard } }
    func handle(_ heartbeat: HeartbeatMessage) async -> HeartbeatResponse {
        let (leader, version, lsn) = (heartbeat.leader, heartbeat.takeoverListVersion, heartbeat.lsn)
        let promise = heartbeat.remainingPromise == .zero ? "" : " for \(heartbeat.remainingPromise.wholeSeconds) s"
        note("heartbeat of \(leader)\(version.map { " on \($0)" } ?? "")\(lsn.map { " at \($0)" } ?? "")\(promise)")
        return notes.withLock { $0.heartbeat }
    }

    func peerStatus(of members: [Member]) async -> [PeerStatus] {
        note("ask \(members.map(\.name.text).joined(separator: ","))")
        return notes.withLock { $0.peers }
    }

    func restart(_ request: RestartRequest) async -> RestartOutcome {
        note("restart \(Self.words(request))")
        return notes.withLock { $0.restart }
    }

    func shutdownRefusal() async -> String? { notes.withLock { $0.shutdownRefusal } }

    func scheduleRestart(_ request: RestartRequest, at: ScheduledTime) async -> Bool {
        note("restart at \(at.iso8601Text) \(Self.words(request))")
        return notes.withLock { $0.scheduled }
    }

    private static func words(_ request: RestartRequest) -> String {
        "role=\(request.role?.rawValue ?? "-") older=\(request.onlyIfVersionBelow.map { String($0) } ?? "-") "
            + "pending=\(request.onlyIfRestartPending.map { "\($0)" } ?? "-") timeout=\(request.startTimeout.map { "\($0.wholeSeconds)" } ?? "-")"
    }

    func deleteScheduledRestart() async -> Bool { notes.withLock { $0.scheduled } }

    func reinitialize(_ request: ReinitRequest) async -> ReinitRefusal? {
        note("reinitialize force=\(request.isForced) fromLeader=\(request.method == .baseBackup)")
        return notes.withLock { $0.reinitializeRefusal }
    }

    func startFailoverDrill() async -> String? {
        note("play dead")
        return nil
    }

    func handleFailsafe(_ notice: FailsafeRequest) async -> FailsafeConsent {
        note("failsafe \(notice.json.text())")
        return notes.withLock { $0.failsafe }
    }
}

struct Answer: Equatable {
    var status: Int
    var body: String
}

/// One running API.
final class APIRig: Sendable {
    let status: StatusHolder
    let backend: NotingBackend
    let server: APIServer
    let http: HTTPTransport
    let port: Int

    /// Snapshots are dated by the real clock here.
    init(_ snapshot: StatusSnapshot, _ change: (inout RestAPISettings) -> Void = { _ in }) async throws {
        var snapshot = snapshot
        let now = SystemClock().now
        snapshot.serverObservedAt = now
        snapshot.nextCycleDueAt = now + .seconds(600)
        if snapshot.leadershipExpiresAt != nil { snapshot.leadershipExpiresAt = now + .seconds(600) }
        status = StatusHolder(snapshot)
        backend = NotingBackend(status)
        let endpoint = Endpoint(host: "127.0.0.1", port: 0)
        var settings = RestAPISettings(listen: endpoint, connectAddress: endpoint)
        change(&settings)
        server = APIServer(status: status, backend: backend, settings: settings, log: Logger(label: "test"))
        try await server.apply(settings)
        http = try HTTPTransport()
        port = await server.port ?? 0
    }

    func send(
        _ method: HTTPRequest.Method, _ path: String, _ body: String? = nil,
        headers: [(name: String, value: String)] = []
    ) async throws -> HTTPClientResponse {
        let request = HTTPRequest(
            method, "http://127.0.0.1:\(port)\(path)", headers: headers, body: body.map { Array($0.utf8) })
        return try await http.send(request, by: SystemClock().now + .seconds(100))
    }

    func ask(_ method: HTTPRequest.Method, _ path: String, _ body: String? = nil) async throws -> Answer {
        let answer = try await send(method, path, body)
        return Answer(status: answer.status, body: answer.text)
    }
}

func withAPI(
    _ snapshot: StatusSnapshot = .primary(), _ change: (inout RestAPISettings) -> Void = { _ in },
    _ body: (APIRig) async throws -> Void
) async throws {
    let rig = try await APIRig(snapshot, change)
    defer { rig.backend.change { $0.isServerHung = false } }
    do { try await body(rig) } catch {
        await rig.server.stop(by: SystemClock().now + .seconds(1))
        throw error
    }
    await rig.server.stop(by: SystemClock().now + .seconds(1))
    await rig.http.shutdown()
}

/// A cluster of a leader and two replicas with a configuration.
func threeMembers(_ configuration: JSONObject = ["ttl": 30, "loop_wait": 10]) -> Cluster {
    var cluster = batman()
    cluster.members = ["p0", "p1", "p2"].map { name in
        var member = Member(name: MemberName(name))
        member.connectionURL = "postgres://127.0.0.1:5432/postgres"
        member.apiURL = "http://127.0.0.1:8008/patroni"
        member.state = .running
        return member
    }
    cluster.configuration = StoredConfiguration(values: configuration, version: KeyVersion(7))
    return cluster
}

func peer(_ name: MemberName, nofailover: Bool = false, watchdogFailed: Bool = false) -> PeerStatus {
    PeerStatus(
        name: name,
        response: PeerResponse(
            isInRecovery: true, position: LSN(5), timeline: Timeline(1),
            tags: Tags(nofailover ? ["nofailover": true] : [:]), hasWatchdogFailed: watchdogFailed))
}
