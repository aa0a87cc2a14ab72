// The resources that every command uses: the terminal, the DCS and the members' REST APIs.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCS
import PatroniHTTP
import PatroniMembers
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// The state of one patronictl invocation.
final class ControlSession: Sendable {
    let terminal: any Terminal
    let configuration: PatronictlConfiguration
    let time: any TimeSource
    let logger: Logger
    private let dcsClients = Mutex<[ScopeAndGroup: any DCSClient]>([:])
    private let citusGroupReadersByScope = Mutex<[String: any CitusGroupReader]>([:])
    private let cachedMemberClient = Mutex<MemberClient?>(nil)
    /// Whether ``printHintIfMemberName(_:read:group:)`` has run, which a command needs only once.
    let hasCheckedClusterName = Mutex(false)

    init(
        terminal: any Terminal, configuration: PatronictlConfiguration, time: any TimeSource = SystemClock(),
        logger: Logger
    ) {
        self.terminal = terminal
        self.configuration = configuration
        self.time = time
        self.logger = logger
    }

    var now: WallTime { time.wallTime }

    func deadline(_ limit: Duration = .seconds(10)) -> Moment { time.now + limit }

    /// Returns the given cluster name, or the configured scope if none is given (CTL-013).
    func resolveScope(_ named: String?) throws(ControlError) -> String {
        if let name = named ?? configuration.scope { return name }
        throw .failed(
            """
            no cluster name specified
            HINT: Specify the cluster name as an argument, or set "scope" in the configuration file.
            """
        )
    }

    /// Returns the `--group` value or else the configured group, for commands that act on a single group (CTL-016).
    func resolveCitusGroup(_ option: GroupOption) -> Int? { option.number ?? configuration.citus?.group }

    /// Returns the DCS client for a cluster or group. In a Citus cluster, the default group is the coordinator.
    func dcsClient(scope: String, group: Int?) throws(ControlError) -> any DCSClient {
        let place = ScopeAndGroup(
            scope: scope, group: group ?? configuration.citus.map { _ in CitusGroup.coordinator })
        if let dcs = dcsClients.withLock({ $0[place] }) { return dcs }
        do throws(DCSError) {
            let dcs = try DCSFactory.make(
                configuration: configuration.configurationForDCSClient(scope: scope, group: place.group),
                isControlClient: true,
                time: time, logger: logger)
            dcsClients.withLock { $0[place] = dcs }
            return dcs
        } catch {
            throw .failed(error.explanation)
        }
    }

    private func groupReader(_ scope: String) throws(DCSError) -> any CitusGroupReader {
        if let dcs = citusGroupReadersByScope.withLock({ $0[scope] }) { return dcs }
        let dcs = try DCSFactory.makeCitusGroupReader(
            configuration: configuration.configurationForDCSClient(scope: scope, group: nil), time: time, logger: logger
        )
        citusGroupReadersByScope.withLock { $0[scope] = dcs }
        return dcs
    }

    /// Reads a cluster. If no group is given and the configuration is for Citus, it reads all groups (CTL-015).
    func readCluster(scope: String, group: Int?) async throws(ControlError) -> ClusterView {
        if group == nil, configuration.citus != nil { return try await readAllCitusGroups(scope: scope) }
        let dcs = try dcsClient(scope: scope, group: group)
        do throws(DCSError) {
            let cluster = try await dcs.readCluster(by: deadline())
            await printHintIfMemberName(scope, read: cluster, group: group)
            return ClusterView(scope: scope, cluster: cluster, groupSelection: group.map { .group($0) } ?? .notCitus)
        } catch {
            throw .failed(Self.readFailureMessage(error))
        }
    }

    /// Returns the error message for a failed read of the cluster, with a hint if the DCS is down.
    static func readFailureMessage(_ error: DCSError) -> String {
        let message = "could not read the cluster state from the DCS: \(error.explanation)"
        guard error.kind == .unreachable || error.kind == .unavailable else { return message }
        return message + ". HINT: Check that the DCS is running and reachable from this host."
    }

    /// Reads the same cluster or group again.
    func refresh(_ view: ClusterView) async throws(ControlError) -> ClusterView {
        try await readCluster(scope: view.scope, group: view.groupSelection.group)
    }

    private func readAllCitusGroups(scope: String) async throws(ControlError) -> ClusterView {
        do throws(DCSError) {
            var workers = try await groupReader(scope).readGroups(by: deadline())
            let coordinator = workers.removeValue(forKey: CitusGroup.coordinator) ?? Cluster()
            return ClusterView(scope: scope, cluster: coordinator, groupSelection: .allGroups(workers: workers))
        } catch {
            throw .failed(Self.readFailureMessage(error))
        }
    }

    /// Sends one request to a member's REST API.
    func send(
        _ method: HTTPRequest.Method, _ endpoint: String, to member: Member, body: JSONObject? = nil,
        within limit: Duration = .seconds(30)
    ) async throws(HTTPFailure) -> HTTPClientResponse {
        try await memberClient().send(method, to: member, endpoint, body: body, by: deadline(limit))
    }

    /// Sends a `GET` request whose body is read as it arrives.
    func stream(_ endpoint: String, from member: Member) async throws(HTTPFailure) -> HTTPStream {
        try await memberClient().stream(endpoint, from: member, headBy: deadline(.seconds(60)))
    }

    func memberClient() throws(HTTPFailure) -> MemberClient {
        if let made = cachedMemberClient.withLock({ $0 }) { return made }
        let made = try MemberClient(configuration.apiClient, time: time)
        cachedMemberClient.withLock { $0 = made }
        return made
    }

    /// Like ``send(_:_:to:body:within:)``, but fails the command if the member does not respond.
    func sendOrFail(
        _ method: HTTPRequest.Method, _ endpoint: String, to member: Member, body: JSONObject? = nil,
        within limit: Duration = .seconds(30)
    ) async throws(ControlError) -> HTTPClientResponse {
        do throws(HTTPFailure) {
            return try await send(method, endpoint, to: member, body: body, within: limit)
        } catch {
            throw .failed("Member \(member.name) is not accessible: \(error)")
        }
    }

    /// Sends a `GET` request and returns the JSON response body, regardless of the HTTP status. Returns nil if there is
    /// no response or the body is not JSON.
    func fetchJSON(_ endpoint: String, from member: Member, within limit: Duration) async -> JSON? {
        (try? await send(.get, endpoint, to: member, within: limit))?.json
    }

    /// Runs the command, and then closes the DCS clients and connections that it opened.
    func run(_ command: any ControlCommand) async throws(ControlError) {
        let result = await Result.of { () async throws(ControlError) in try await command.execute(self) }
        await close()
        try result.get()
    }

    func close() async {
        for dcs in dcsClients.withLock({ $0.values.map { $0 } }) { await dcs.close() }
        for dcs in citusGroupReadersByScope.withLock({ $0.values.map { $0 } }) { await dcs.close() }
        await cachedMemberClient.withLock { $0 }?.shutdown()
    }
}
