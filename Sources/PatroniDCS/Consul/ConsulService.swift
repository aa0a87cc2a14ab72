// Registers the service through which clients find this member in Consul's DNS and catalog (DCS-126 to DCS-128).

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// Keeps this member's Consul service registration consistent with its member key. Registration runs in the background,
/// so it never delays the HA loop. A failed registration is retried.
final class ConsulService: Sendable {
    private struct State {
        /// The last value written to the member key.
        var memberKeyValue: String?
        var sessionTTL = Duration.seconds(15)
        /// The service as registered in Consul, or nil if that is unknown.
        var currentRegistration: ConsulServiceEntry?
        var isReconciling = false
        var isClosed = false
    }

    private let gateway: ConsulGateway
    private let scope: String
    private let member: MemberName
    private let time: any TimeSource
    private let logger: Logger
    private let state = Mutex(State())

    init(_ gateway: ConsulGateway, scope: String, member: MemberName, time: any TimeSource, logger: Logger) {
        self.gateway = gateway
        self.scope = scope
        self.member = member
        self.time = time
        self.logger = logger
    }

    func setSessionTTL(_ validity: Duration) { state.withLock { $0.sessionTTL = validity } }

    func updateRegistration(memberKeyValue member: String) {
        state.withLock { $0.memberKeyValue = member }
        startReconciling()
    }

    /// Registers the service again after a change of settings, such as a new token.
    func reregister() {
        state.withLock { if $0.currentRegistration?.isRegistered == true { $0.currentRegistration?.tags = nil } }
        startReconciling()
    }

    /// Registers the service again if Consul has lost it. Called at every session renewal, because Consul sends no
    /// notification of the loss. The Consul agent can lose the service by restarting, or remove it after its health
    /// check has failed for a long time.
    func verifyRegistration() {
        let id: String? = state.withLock { state in
            guard let entry = state.currentRegistration, entry.isRegistered, !state.isReconciling, !state.isClosed
            else { return nil }
            state.isReconciling = true
            return entry.id
        }
        guard let id else { return }
        Task {
            let call = ConsulRequest(path: "agent/service/\(id.urlEscaped())")
            let response = try? await gateway.call(call, isUrgent: false, by: time.now + .seconds(5))
            // Check the error text too, because a Consul agent that lacks this endpoint also returns 404.
            if let response, response.status == 404, response.bodyExcerpt.contains("unknown service") {
                logger.info("consul: service \"\(id)\" is missing from the Consul agent, registering it again")
                state.withLock { $0.currentRegistration = nil }
            }
            await reconcile()
        }
    }

    /// Stops further registration updates, and waits up to one second for a running update to finish.
    func close() async {
        state.withLock { $0.isClosed = true }
        let end = time.now + .seconds(1)
        while state.withLock({ $0.isReconciling }), time.now < end {
            await time.sleep(until: time.now + .milliseconds(10))
        }
    }

    private func startReconciling() {
        let shouldStart = state.withLock { state in
            defer { state.isReconciling = true }
            return !state.isReconciling && !state.isClosed
        }
        if shouldStart { Task { await reconcile() } }
    }

    private func reconcile() async {
        var failures = 0
        while true {
            let settings = await gateway.settings
            // Compare the registrations and clear `isReconciling` under the same mutex. Otherwise an update could
            // arrive just before this task exits and never be applied.
            let desired: ConsulServiceEntry? = state.withLock { state in
                let published = state.memberKeyValue.map { Member(name: member, stored: $0) }
                let desired = published.flatMap {
                    ConsulServiceEntry(
                        $0, scope: scope, settings, validity: state.sessionTTL, known: state.currentRegistration)
                }
                if let desired, desired != state.currentRegistration, !(state.isClosed && failures > 0) {
                    return desired
                }
                state.isReconciling = false
                return nil
            }
            guard let desired else { return }
            do throws(DCSError) {
                let response = try await gateway.call(
                    desired.registerOrDeregisterRequest, isUrgent: false, by: time.now + .seconds(10))
                guard response.status == 200 || !desired.isRegistered else {
                    throw DCSError(.protocolViolation, "HTTP \(response.status) \(response.bodyExcerpt)")
                }
                state.withLock { $0.currentRegistration = desired }
                failures = 0
            } catch {
                if failures == 0 { logger.warning("consul: could not register service \"\(desired.id)\": \(error)") }
                failures += 1
                await time.sleep(until: time.now + .seconds(5))
            }
        }
    }
}

/// The desired or current Consul registration of one member's service. `isRegistered` is false for a deregistered
/// service.
struct ConsulServiceEntry: Sendable, Hashable {
    var id: String
    var isRegistered: Bool
    var name = ""
    var endpoint: Endpoint?
    var tags: [String]?
    var healthCheckDefinition = JSONObject()

    /// Builds the desired registration for the member. Returns nil if the current registration should be left
    /// unchanged.
    init?(
        _ member: Member, scope: String, _ settings: ConsulSettings, validity: Duration, known: ConsulServiceEntry?
    ) {
        id = "\(scope)/\(member.name)"
        isRegistered = false
        let isOff = !settings.registersService
        if isOff || member.state == .stopped {
            // A service that was never registered needs no removal.
            if isOff, known == nil { return nil }
            return
        }
        guard member.state == .running, let role = member.role, [.primary, .standbyLeader, .replica].contains(role),
            let endpoint = member.endpoint, let api = member.apiURL,
            let root = api.firstRange(of: "://").flatMap({ api[$0.upperBound...].firstIndex(of: "/") })
        else { return nil }
        isRegistered = true
        name = Self.dnsLabel(forScope: scope)
        self.endpoint = endpoint
        let word = role.rawValue.replacing("_", with: "-")
        // Clients written for Patroni versions before 4 find the primary by the tag `master`.
        tags = settings.serviceTags + [word] + (word == "primary" ? ["master"] : [])
        healthCheckDefinition = [
            "HTTP": .string("\(api[..<root])/\(word)"), "Interval": .string(settings.serviceCheckInterval),
            "DeregisterCriticalServiceAfter": .string("\((validity * 10).wholeSeconds)s"),
        ]
        healthCheckDefinition["TLSServerName"] = settings.serviceCheckServerName.map(JSON.string)
    }

    /// Converts the scope to a DNS label, as used in `replica.<label>.service.consul`.
    static func dnsLabel(forScope scope: String) -> String {
        var name = ""
        for letter in scope.lowercased().unicodeScalars {
            switch letter {
            case "a"..."z", "0"..."9", "-": name.unicodeScalars.append(letter)
            case ".", "_", " ": name += "-"
            default: name += "u" + Int(letter.value).zeroPadded(4)
            }
        }
        return String(name.prefix(230))
    }

    var registerOrDeregisterRequest: ConsulRequest {
        guard isRegistered else {
            return ConsulRequest(method: .put, path: "agent/service/deregister/\(id.urlEscaped())")
        }
        var body: JSONObject = [
            "ID": .string(id), "Name": .string(name),
            "Tags": .array((tags ?? []).map(JSON.string)), "Check": .object(healthCheckDefinition),
        ]
        body["Address"] = endpoint.map { .string($0.host) }
        body["Port"] = endpoint.map { .int(Int64($0.port)) }
        return ConsulRequest(method: .put, path: "agent/service/register", body: .object(body))
    }
}
