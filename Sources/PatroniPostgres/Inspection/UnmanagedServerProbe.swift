// Detects a PostgreSQL server on another node that still exists although its agent has exited.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

enum UnmanagedServerProbe {
    /// Returns whether the member's host accepts TCP connections to PostgreSQL, but not to the REST API. The kernel
    /// accepts a connection even if the postmaster is stalled.
    static func isListeningWithoutAgent(_ member: Member, by deadline: Moment, time: any TimeSource) async -> Bool {
        guard let server = member.endpoint, let url = member.apiURL,
            let agent = Endpoint(url: url, defaultPort: url.hasPrefix("https:") ? 443 : 80)
        else { return false }
        // Names are resolved separately, because a hung lookup must not occupy a thread for file operations.
        func acceptsConnections(at endpoint: Endpoint) async -> Bool? {
            let addresses = await HostResolver.addresses(of: endpoint.host, by: deadline, time: time)
            if addresses.isEmpty { return nil }
            return await offPool(by: deadline, time: time) {
                addresses.contains { PortProbe.probe($0, endpoint.port, timeout: .seconds(1)) == .accepted }
            }
        }
        guard await acceptsConnections(at: server) == true else { return false }
        return await acceptsConnections(at: agent) == false
    }
}
