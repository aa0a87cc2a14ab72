// What `patroni preflight` asks Consul's agent of itself.

import Logging
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

extension StoreProbe {
    /// Whether Consul's agent leaves its cluster when it is stopped. The sessions made through it end at once then, and
    /// the leader key with them, while the primary counts on it for up to half a ttl more. Nil: another store, or the
    /// agent doesn't say.
    package static func leavesWhenStopped(
        _ configuration: AgentConfiguration, time: any TimeSource, by deadline: Moment
    ) async -> Bool? {
        guard case .consul(let settings) = configuration.store else { return nil }
        guard let gateway = try? ConsulGateway(settings, time: time, logger: .silent) else { return nil }
        let answer = try? await gateway.call(
            ConsulCall(path: "agent/self"), by: min(deadline, time.now + .seconds(3)))
        await gateway.close()
        return answer?.json["DebugConfig"]?["LeaveOnTerm"]?.bool
    }
}
