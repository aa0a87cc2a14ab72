// The service by which clients find this member in Consul's DNS and catalogue (DCS-126 to DCS-128).

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// Keeps the service in line with the member's key. No turn waits for it; a failed registration is tried again.
final class ConsulService: Sendable {
    private struct State {
        /// The member's key as it was last written.
        var member: String?
        var validity = Duration.seconds(15)
        /// The service as Consul has it; nil: not known.
        var entry: ConsulServiceEntry?
        var isWorking = false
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

    func use(_ validity: Duration) { state.withLock { $0.validity = validity } }

    func follow(_ member: String) {
        state.withLock { $0.member = member }
        work()
    }

    /// The settings have changed, perhaps the token: the service is registered again.
    func renew() {
        state.withLock { if $0.entry?.isRegistered == true { $0.entry?.tags = nil } }
        work()
    }

    /// Consul's agent may have restarted without its services, or have removed this one after a long failure of its check,
    /// and reports neither. So it is asked as often as the session is renewed.
    func lookAgain() {
        let id: String? = state.withLock { state in
            guard let entry = state.entry, entry.isRegistered, !state.isWorking, !state.isClosed else { return nil }
            state.isWorking = true
            return entry.id
        }
        guard let id else { return }
        Task {
            let call = ConsulCall(path: "agent/service/\(id.urlEscaped())")
            let answer = try? await gateway.call(call, isUrgent: false, by: time.now + .seconds(5))
            // An agent without this route answers 404, too.
            if let answer, answer.status == 404, answer.text.contains("unknown service") {
                logger.info("consul: the agent has lost the service \(id), it is registered again")
                state.withLock { $0.entry = nil }
            }
            await catchUp()
        }
    }

    /// Work under way gets up to a second to end.
    func close() async {
        state.withLock { $0.isClosed = true }
        let end = time.now + .seconds(1)
        while state.withLock({ $0.isWorking }), time.now < end {
            await time.sleep(until: time.now + .milliseconds(10))
        }
    }

    private func work() {
        let isMine = state.withLock { state in
            defer { state.isWorking = true }
            return !state.isWorking && !state.isClosed
        }
        if isMine { Task { await catchUp() } }
    }

    private func catchUp() async {
        var failures = 0
        while true {
            let settings = await gateway.settings
            // Decided under the lock, so that no change falls between the last comparison and the end of the work.
            let wanted: ConsulServiceEntry? = state.withLock { state in
                let told = state.member.map { Member(name: member, stored: $0) }
                let wanted = told.flatMap {
                    ConsulServiceEntry($0, scope: scope, settings, validity: state.validity, known: state.entry)
                }
                if let wanted, wanted != state.entry, !(state.isClosed && failures > 0) { return wanted }
                state.isWorking = false
                return nil
            }
            guard let wanted else { return }
            do throws(StoreFailure) {
                let answer = try await gateway.call(wanted.call, isUrgent: false, by: time.now + .seconds(10))
                guard answer.status == 200 || !wanted.isRegistered else {
                    throw StoreFailure(.protocolViolation, "status \(answer.status) \(answer.text)")
                }
                state.withLock { $0.entry = wanted }
                failures = 0
            } catch {
                if failures == 0 { logger.warning("consul: the service \(wanted.id) can't be registered: \(error)") }
                failures += 1
                await time.sleep(until: time.now + .seconds(5))
            }
        }
    }
}

/// One member's service, or the absence of one.
struct ConsulServiceEntry: Sendable, Hashable {
    var id: String
    var isRegistered: Bool
    var name = ""
    var endpoint: Endpoint?
    var tags: [String]?
    var check = JSONObject()

    /// Nil: nothing is to be changed.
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
        name = Self.name(for: scope)
        self.endpoint = endpoint
        let word = role.rawValue.replacing("_", with: "-")
        // Clients from before Patroni 4 find the primary by the tag `master`.
        tags = settings.serviceTags + [word] + (word == "primary" ? ["master"] : [])
        check = [
            "HTTP": .string("\(api[..<root])/\(word)"), "Interval": .string(settings.serviceCheckInterval),
            "DeregisterCriticalServiceAfter": .string("\((validity * 10).wholeSeconds)s"),
        ]
        check["TLSServerName"] = settings.serviceCheckServerName.map(JSON.string)
    }

    /// The scope as a DNS label, which stands between `replica.` and `.service.consul`.
    static func name(for scope: String) -> String {
        var name = ""
        for letter in scope.lowercased().unicodeScalars {
            switch letter {
            case "a"..."z", "0"..."9", "-": name.unicodeScalars.append(letter)
            case ".", "_", " ": name += "-"
            default: name += "u" + Int(letter.value).padded(4)
            }
        }
        return String(name.prefix(230))
    }

    var call: ConsulCall {
        guard isRegistered else {
            return ConsulCall(method: .put, path: "agent/service/deregister/\(id.urlEscaped())")
        }
        var body: JSONObject = [
            "ID": .string(id), "Name": .string(name), "EnableTagOverride": true,
            "Tags": .array((tags ?? []).map(JSON.string)), "Check": .object(check),
        ]
        body["Address"] = endpoint.map { .string($0.host) }
        body["Port"] = endpoint.map { .int(Int64($0.port)) }
        return ConsulCall(method: .put, path: "agent/service/register", body: .object(body))
    }
}
