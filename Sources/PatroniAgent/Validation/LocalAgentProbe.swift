// Detects whether the configured member is already running on this host.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct LocalAgentProbe {
    enum Listener: Equatable {
        case thisMember
        case otherMember(name: String)
    }

    private let name: String
    private let scope: String
    private let listen: Endpoint
    private let isTLS: Bool
    private var clientTLS = ClientTLSSettings()

    init(_ member: AgentConfiguration) {
        (name, scope, listen) = (member.name.text, member.scope, member.restAPI.listen)
        (isTLS, clientTLS) = (member.restAPI.tls != nil, member.apiClient.tls)
    }

    /// Reads settings that have not been validated. Returns nil if they lack the member's name, scope or address.
    init?(_ tree: JSONObject) {
        guard let name = tree["name"]?.string, let scope = tree["scope"]?.string, let api = tree["restapi"],
            let listen = api["listen"]?.string, let (host, port) = Endpoint.splitHostAndPort(listen, defaultPort: 8008)
        else { return nil }
        (self.name, self.scope, self.listen) = (name, scope, Endpoint(host: host, port: port))
        isTLS = api["certfile"]?.string != nil
    }

    /// Returns whose agent responds at `restapi.listen`, or nil if none does.
    func listener(timeout: Duration) async -> Listener? {
        guard let identity = await fetch("patroni", timeout: timeout)?["patroni"]?.object else { return nil }
        // Patroni 3.0.2 reports no name.
        let reportedName = identity["name"]?.string
        return reportedName ?? name == name && identity["scope"]?.string == scope
            ? .thisMember : .otherMember(name: reportedName ?? "?")
    }

    /// Returns the JSON response to `GET /path`, or nil if there is none.
    func fetch(_ path: String, timeout: Duration) async -> JSON? {
        let host = ["", "*", "0.0.0.0", "::"].contains(listen.host) ? "127.0.0.1" : listen.host
        let url = "\(isTLS ? "https" : "http")://\(Endpoint(host: host, port: listen.port))/\(path)"
        // Skip verification of the server certificate, which might be issued for another address. The member is
        // identified by the cluster and member name in the response instead.
        var tls = clientTLS
        tls.verifiesServer = false
        guard let transport = try? HTTPTransport(tls: tls) else { return nil }
        let response = try? await transport.send(HTTPRequest(.get, url), by: SystemClock().now + timeout)
        await transport.shutdown()
        return response?.json
    }
}
