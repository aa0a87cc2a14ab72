// Detects whether the configured member is already running on this host.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

enum LocalAgentProbe {
    /// Returns whether this member's agent is already running, by checking that the local REST API reports the `scope`
    /// and `name` configured in `tree`.
    static func isRunning(_ tree: JSONObject, timeout: Duration) async -> Bool {
        guard let name = tree["name"]?.string, let scope = tree["scope"]?.string, let api = tree["restapi"],
            let listen = api["listen"]?.string, let (host, port) = Endpoint.splitHostAndPort(listen, defaultPort: 8008)
        else { return false }
        let member = await fetchMemberIdentity(
            at: Endpoint(host: host, port: port), isTLS: api["certfile"]?.string != nil, client: ClientTLSSettings(),
            timeout: timeout)
        return member?["name"]?.string == name && member?["scope"]?.string == scope
    }

    /// Returns whether the agent of the configured member responds at `restapi.listen`.
    static func isRunning(_ member: AgentConfiguration, timeout: Duration) async -> Bool {
        let identity = await fetchMemberIdentity(
            at: member.restAPI.listen, isTLS: member.restAPI.tls != nil, client: member.apiClient.tls, timeout: timeout)
        return identity?["name"]?.string == member.name.text && identity?["scope"]?.string == member.scope
    }

    /// Returns the `patroni` section of the status page at `restapi.listen`, which has the cluster and member name.
    /// Returns nil if no agent responds there.
    static func fetchMemberIdentity(
        at listen: Endpoint, isTLS: Bool, client: ClientTLSSettings, timeout: Duration
    ) async -> JSONObject? {
        await fetch("patroni", at: listen, isTLS: isTLS, client: client, timeout: timeout)?["patroni"]?.object
    }

    /// Returns the JSON response to `GET /path`, or nil if there is none.
    static func fetch(_ path: String, at listen: Endpoint, isTLS: Bool, client: ClientTLSSettings, timeout: Duration)
        async -> JSON?
    {
        let host = ["", "*", "0.0.0.0", "::"].contains(listen.host) ? "127.0.0.1" : listen.host
        let url = "\(isTLS ? "https" : "http")://\(Endpoint(host: host, port: listen.port))/\(path)"
        // Skip verification of the server certificate, which might be issued for another address. The member is
        // identified by the cluster and member name in the response instead.
        var tls = client
        tls.verifiesServer = false
        guard let transport = try? HTTPTransport(tls: tls) else { return nil }
        let response = try? await transport.send(HTTPRequest(.get, url), by: SystemClock().now + timeout)
        await transport.shutdown()
        return response?.json
    }
}
