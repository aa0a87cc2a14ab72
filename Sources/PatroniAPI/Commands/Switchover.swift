// Handles switchover and failover requests: validates the request, checks the candidates, writes the failover key, and
// waits for the result.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The validated body of `POST /switchover` or `POST /failover` (API-136 to API-146).
struct SwitchoverRequest: Sendable, Hashable {
    enum Action: String, Sendable {
        case switchover
        case failover

        var title: String { self == .switchover ? "Switchover" : "Failover" }
        /// The verb for the result message: "switched" or "failed".
        var pastTense: String { self == .switchover ? "switched" : "failed" }
    }

    var action: Action
    var leader: MemberName?
    var candidate: MemberName?
    var scheduledAt: ScheduledTime?
    /// The site to switch over to. It is ignored if there is a candidate (NEXT-014).
    var site: Site?

    /// Parses and validates the request body. The checks run in Patroni's order, so that a body with several errors
    /// gets the same response as from Patroni.
    init(_ action: Action, body: JSONObject, isPaused: Bool, now: WallTime) throws(RequestRejection) {
        leader = Self.name(body, "leader")
        candidate = Self.name(body, "candidate") ?? Self.name(body, "member")
        if candidate == nil { site = Site(named: Self.name(body, "site")?.text) }
        if action == .failover, candidate == nil {
            throw RequestRejection(400, "Failover could be performed only to a specific candidate")
        }
        if action == .switchover, leader == nil {
            throw RequestRejection(400, "Switchover could be performed only from a specific leader")
        }
        if let time = body["scheduled_at"], !time.isFalsy {
            if action == .failover { throw RequestRejection(400, "Failover can't be scheduled") }
            if isPaused { throw RequestRejection(400, "Can't schedule switchover in the paused state") }
            scheduledAt = try ScheduledTimeParser.parse(time, for: action.rawValue, now: now)
        }
        if isPaused, candidate == nil {
            throw RequestRejection(400, "Switchover is possible only to a specific candidate in a paused state")
        }
        // A failover that names the leader is a switchover (API-140).
        self.action = leader == nil ? action : .switchover
        if leader == candidate { throw RequestRejection(400, "Switchover target and source are the same") }
    }

    /// Accepts any JSON value as a member name, because a name can be a number (API-148).
    private static func name(_ body: JSONObject, _ key: String) -> MemberName? {
        guard let value = body[key], !value.isFalsy else { return nil }
        return MemberName(value.string ?? value.text())
    }
}

/// Performs a switchover by writing the failover key, which the HA loop acts on.
struct SwitchoverCommand: Sendable {
    /// How long a response can be delayed. It is shorter than the request timeout of `patronictl`.
    static let maximumWait: Duration = .seconds(540)

    /// The value is a JSON string, so it contains only printable ASCII. The status and the body are those of Patroni.
    static let warningHeaderName = "X-Patroni-Warning"

    /// The cluster before the request.
    let cluster: Cluster
    let settings: ClusterSettings
    let backend: any APIBackend
    let status: StatusHolder
    let time: any TimeSource
    let log: Logger

    func run(_ action: SwitchoverRequest.Action, body: JSONObject) async -> ServerResponse {
        log.info(
            """
            received \(action.rawValue) request with leader=\(Self.logText(body["leader"])) \
            candidate=\(Self.logText(body["candidate"] ?? body["member"])) \
            scheduled_at=\(Self.logText(body["scheduled_at"]))
            """)
        do throws(RequestRejection) {
            let request = try SwitchoverRequest(
                action, body: body, isPaused: settings.isPaused, now: time.wallTime)
            if action == .failover, request.action == .switchover {
                log.warning("received failover request with leader specified - performing switchover instead")
            }
            if request.scheduledAt == nil { try await requireEligibleCandidate(for: request) }
            let warnings = await warnings(for: request)
            var response = await submit(request)
            response.headers += warnings.map { (Self.warningHeaderName, JSON.string($0.message).text()) }
            return response
        } catch {
            return error.response
        }
    }

    /// Returns the promotion candidates, based only on the cluster state in the DCS. Throws if there are none (API-148
    /// to API-152).
    private func candidates(for request: SwitchoverRequest) throws(RequestRejection) -> [Member] {
        if let leader = request.leader, cluster.leader?.name != leader {
            throw RequestRejection(412, "leader name does not match")
        }
        let needsSyncStandby = settings.isSynchronous && settings.synchronousMode != .quorum
        if let candidate = request.candidate {
            if request.action == .switchover, needsSyncStandby, !cluster.sync.hasStandby(candidate) {
                throw RequestRejection(
                    412, "candidate name does not match with sync_standby", candidates: cluster.sync.standbys)
            }
            guard let member = cluster.member(candidate) else {
                throw RequestRejection(412, "candidate does not exists")
            }
            return [member]
        }
        let inSite = cluster.members.filter { request.site == nil || $0.site == request.site }
        if let site = request.site, inSite.isEmpty {
            throw RequestRejection(412, "switchover is not possible: can not find members in site \(site)")
        }
        if needsSyncStandby {
            let members = inSite.filter { cluster.sync.hasStandby($0.name) }
            if !members.isEmpty { return members }
            throw RequestRejection(412, "\(request.action.rawValue) is not possible: can not find sync_standby")
        }
        let members = inSite.filter { $0.name != cluster.leader?.name && $0.apiURL != nil }
        if !members.isEmpty { return members }
        throw RequestRejection(
            412, "\(request.action.rawValue) is not possible: cluster does not have members except leader")
    }

    private func requireEligibleCandidate(for request: SwitchoverRequest) async throws(RequestRejection) {
        let members = try candidates(for: request).filter { member in
            guard request.action == .switchover,
                PromotionEligibility(cluster, settings).isMissingFromFailsafeKey(member.name)
            else { return true }
            log.warning("\(member.name) \(PromotionObstacle.notInFailsafeMap)")
            return false
        }
        let peers = await backend.peerStatus(of: members)
        // Evaluate the candidates by their own reported status (API-153).
        let election = Election(withoutLeaderOf: Cluster(), settings, replicas: peers)
        if !peers.contains(where: { election.readinessObstacle(of: $0.name) == nil }) {
            throw RequestRejection(
                412, "\(request.action.rawValue) is not possible: no good candidates have been found")
        }
    }

    private func warnings(for request: SwitchoverRequest) async -> [Finding] {
        guard request.action == .switchover else { return [] }
        let failover = FailoverRequest(leader: request.leader, candidate: request.candidate, site: request.site)
        let check = await HandoverCheck(failover, in: cluster, settings) {
            await backend.fetchJSON(HandoverCheck.endpoint, from: $0)
        }
        for warning in check.warnings { log.warning("switchover: \(warning.text)") }
        return check.warnings
    }

    private func submit(_ request: SwitchoverRequest) async -> ServerResponse {
        let failover = FailoverRequest(
            leader: request.leader, candidate: request.candidate, scheduledAt: request.scheduledAt, site: request.site)
        let start = time.now
        guard await backend.writeFailover(failover, ifVersion: nil).isWritten else {
            return .text(503, "failed to write failover key into DCS")
        }
        backend.wakeLoop()
        if request.scheduledAt != nil { return .text(202, "\(request.action.title) scheduled") }
        return await waitForResult(request, submittedAt: start)
    }

    /// Waits until another member is the leader, the failover key is removed, or the timeout expires (API-155 to
    /// API-159). The timeout does not run while the old leader holds the lock, because its checkpoint and shutdown can take minutes.
    private func waitForResult(_ request: SwitchoverRequest, submittedAt start: Moment) async -> ServerResponse {
        let (timeout, title) = (max(.seconds(10), settings.loopWait) * 2, request.action.title)
        var deadline = time.now + timeout
        while time.now < deadline {
            await time.sleep(until: min(deadline, time.now + .milliseconds(250)))
            guard let cluster = try? await backend.readCluster() else { continue }
            if let winner = cluster.leaderName, winner != self.cluster.leader?.name {
                return .text(200, Self.successMessage(request, winner: winner))
            }
            if let cancellation = status.current.lastCancelledSwitchover, cancellation.at >= start,
                cluster.failover == nil
            {
                return .text(503, "\(title) cancelled, because \(cancellation.explanation)")
            }
            guard let leader = cluster.leaderName else {
                // The candidate might have to wait up to `ttl` for a promise to a primary in failsafe mode.
                if cluster.failover != nil, settings.isFailsafeModeEnabled {
                    deadline = max(deadline, start + settings.ttl + settings.loopWait)
                }
                continue
            }
            if cluster.failover == nil { return .text(503, "\(title) failed") }
            if time.now - start >= Self.maximumWait {
                return .text(202, "\(title) is still in progress: \"\(leader)\" has not stepped down yet")
            }
            deadline = time.now + timeout
        }
        return .text(503, "\(title) status unknown")
    }

    private static func successMessage(_ request: SwitchoverRequest, winner: MemberName) -> String {
        if let candidate = request.candidate, candidate != winner {
            let word = request.action == .switchover ? "Switched" : "Failed"
            return "\(word) over to \"\(winner)\" instead of \"\(candidate)\""
        }
        return "Successfully \(request.action.pastTense) over to \"\(winner)\""
    }

    /// Formats the value as it appears in Patroni's log.
    private static func logText(_ value: JSON?) -> String {
        switch value {
        case nil, .null?: "None"
        case .string(let text)?: text
        case let value?: value.text()
        }
    }
}
