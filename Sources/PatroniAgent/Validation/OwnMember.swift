// Whether the member of a configuration runs on this machine already.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

enum OwnMember {
    /// Its REST API answers with the configuration's own cluster and name.
    static func runs(_ tree: JSONObject, patience: Duration) async -> Bool {
        guard let name = tree["name"]?.string, let scope = tree["scope"]?.string, let api = tree["restapi"],
            let listen = api["listen"]?.string, let (host, port) = Endpoint.split(listen, defaultPort: 8008)
        else { return false }
        let member = await identity(
            at: Endpoint(host: host, port: port), isTLS: api["certfile"]?.string != nil, client: ClientTLSSettings(),
            patience: patience)
        return member?["name"]?.string == name && member?["scope"]?.string == scope
    }

    /// The section `patroni` of the status page at `restapi.listen`, with cluster and name. Nil: no agent answers there.
    static func identity(
        at listen: Endpoint, isTLS: Bool, client: ClientTLSSettings, patience: Duration
    ) async -> JSONObject? {
        let host = ["", "*", "0.0.0.0", "::"].contains(listen.host) ? "127.0.0.1" : listen.host
        let url = "\(isTLS ? "https" : "http")://\(Endpoint(host: host, port: listen.port))/patroni"
        // The answer's cluster and name identify the member, so a certificate for another address doesn't matter.
        var tls = client
        tls.verifiesServer = false
        guard let transport = try? HTTPTransport(tls: tls) else { return nil }
        let answer = try? await transport.send(HTTPRequest(.get, url), by: SystemTime().now + patience)
        await transport.shutdown()
        return answer?.json?["patroni"]?.object
    }
}
