// The `consul` section (CFG-145 to CFG-157).

import PatroniClusterModel
import PatroniSupport
import SystemPackage

/// The settings for connecting to Consul and for registering this member as a Consul service.
package struct ConsulSettings: Sendable, Equatable {
    /// The consistency mode of reads.
    package enum Consistency: String, Sendable, Equatable, CaseIterable {
        case `default`
        case consistent
        case stale
    }

    package var endpoint: Endpoint
    package var usesTLS = false
    package var tls = ClientTLSSettings()
    package var token: String?
    package var datacenter: String?
    package var consistency = Consistency.default
    /// The Consul health checks whose failure invalidates the session. If empty, the session ends only when its TTL
    /// expires.
    package var sessionHealthChecks: [String] = []
    package var registersService = false
    package var serviceTags: [String] = []
    package var serviceCheckInterval = "5s"
    package var serviceCheckServerName: String?

    package init(endpoint: Endpoint) { self.endpoint = endpoint }
}

extension ConsulSettings {
    init(_ reader: SettingsReader) throws(ConfigurationError) {
        self.init(endpoint: Endpoint(host: "127.0.0.1", port: reader.integer("consul.port") ?? 8500))
        usesTLS = reader.text("consul.scheme")?.lowercased() == "https"
        if let text = reader.nonEmptyText("consul.url") {
            try read(url: text)
        } else if let text = reader.nonEmptyText("consul.host") {
            guard let split = HostPortParser.split(text, defaultPort: endpoint.port), !split.host.isEmpty else {
                throw ConfigurationError(
                    """
                    invalid value "\(Redaction.redactURL(text))" for setting "consul.host": expected host or host:port
                    """)
            }
            // An explicit `consul.port` overrides the port in `consul.host` (CFG-147).
            let hasExplicitPort = reader.configuredValue("consul.port") != nil
            endpoint = Endpoint(host: split.host, port: hasExplicitPort ? endpoint.port : split.port)
        }
        token = reader.nonEmptyText("consul.token")
        datacenter = reader.nonEmptyText("consul.dc")
        consistency = reader.text("consul.consistency").flatMap { Consistency(rawValue: $0.lowercased()) } ?? .default
        sessionHealthChecks = reader.list("consul.checks") ?? []
        tls.caFile = reader.path("consul.cacert")
        // A configured CA implies verification of the server certificate (CFG-149).
        tls.verifiesServer = reader.flag("consul.verify") || tls.caFile != nil
        tls.identity = reader.tlsIdentity("consul.cert", key: "consul.key")
        registersService = reader.flag("consul.register_service")
        serviceTags = reader.list("consul.service_tags") ?? []
        serviceCheckInterval = reader.nonEmptyText("consul.service_check_interval") ?? serviceCheckInterval
        serviceCheckServerName = reader.nonEmptyText("consul.service_check_tls_server_name")
    }

    private mutating func read(url text: String) throws(ConfigurationError) {
        var rest = Substring(text)
        for (scheme, isEncrypted) in [("http://", false), ("https://", true)] where text.hasPrefix(scheme) {
            usesTLS = isEncrypted
            rest = text.dropFirst(scheme.count)
        }
        if let slash = rest.firstIndex(of: "/") { rest = rest[..<slash] }
        guard rest.startIndex != text.startIndex,
            let split = HostPortParser.split(String(rest), defaultPort: endpoint.port), !split.host.isEmpty
        else {
            throw ConfigurationError(
                """
                invalid value "\(Redaction.redactURL(text))" for setting "consul.url": expected http(s)://host[:port]
                """)
        }
        endpoint = Endpoint(host: split.host, port: split.port)
    }
}
