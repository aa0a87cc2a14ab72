// Queries the configuration of the Consul agent for `patroni preflight`.

import Logging
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

extension DCSProbe {
    /// Returns whether the Consul agent is configured to leave the Consul cluster on shutdown. This is dangerous:
    /// Consul then deletes the leader key and the Consul agent's sessions immediately, but the primary relies on the
    /// leader lock for up to half of `ttl`. Returns nil if the DCS is not Consul or the Consul agent does not report
    /// the setting.
    package static func consulAgentLeavesClusterWhenStopped(
        _ configuration: AgentConfiguration, time: any TimeSource, by deadline: Moment
    ) async -> Bool? {
        guard case .consul(let settings) = configuration.dcs else { return nil }
        guard let gateway = try? ConsulGateway(settings, time: time, logger: .silent) else { return nil }
        let response = try? await gateway.call(
            ConsulRequest(path: "agent/self"), by: min(deadline, time.now + .seconds(3)))
        await gateway.close()
        return response?.json["DebugConfig"]?["LeaveOnTerm"]?.bool
    }
}
