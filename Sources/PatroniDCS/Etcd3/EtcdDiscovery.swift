// Discovers etcd servers through the SRV records of a domain (DCS-078).

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct EtcdDiscovery: Sendable {
    typealias Resolver = @Sendable (String) -> [SRVRecord]

    let domain: SRVDiscoveryDomain
    let time: any TimeSource
    private let resolver: Resolver
    /// Whether the SRV records must be looked up again. True at startup, and after no etcd server has responded
    /// (DCS-077).
    var isLookupDue = true

    /// Returns nil if the configuration specifies no SRV domain.
    init?(_ settings: Etcd3Settings, time: any TimeSource, resolver: @escaping Resolver = { SRVRecord.find($0) }) {
        guard let domain = settings.srvDiscoveryDomain else { return nil }
        (self.domain, self.time, self.resolver) = (domain, time, resolver)
    }

    /// The error to report when no server is known.
    var noServersFoundError: DCSError {
        DCSError(
            .unreachable,
            """
            could not find an etcd server in the SRV records of "\(domain.name)" (check the settings "srv" and \
            "srv_suffix")
            """
        )
    }

    /// The SRV service names to look up, in order. The first name that has records is used. The client services and
    /// their short forms come first. The peer services (`etcd-server`) come last, because the peers must then be
    /// queried for their client URLs.
    private static let srvServiceNames = [
        "etcd-client-ssl", "etcd-client", "etcd-ssl", "etcd", "etcd-server-ssl", "etcd-server",
    ]

    /// Returns the base URLs of the servers, or an empty array if none was found by the deadline.
    func servers(by deadline: Moment) async -> [String] {
        for service in Self.srvServiceNames where time.now < deadline {
            let suffix = domain.suffix.map { "-\($0)" } ?? ""
            let name = "_\(service)\(suffix)._tcp.\(domain.name)"
            let records = await offPool(by: deadline, time: time) { [resolver] in resolver(name) } ?? []
            let scheme = service.hasSuffix("-ssl") ? "https" : "http"
            let found = records.map { "\(scheme)://\(Endpoint(host: $0.host, port: $0.port))" }
            let addresses = service.contains("-server") ? await clientAddresses(from: found, by: deadline) : found
            if !addresses.isEmpty { return addresses }
        }
        return []
    }

    /// Queries etcd peer URLs for the client URLs of all etcd members. Peer TLS certificates are not verified, because
    /// they are issued for use between etcd servers. The request therefore contains no credentials.
    private func clientAddresses(from peers: [String], by deadline: Moment) async -> [String] {
        var tls = ClientTLSSettings()
        tls.verifiesServer = false
        guard !peers.isEmpty, let http = try? HTTPTransport(tls: tls, time: time) else { return [] }
        var addresses: [String] = []
        for peer in peers where addresses.isEmpty {
            let response = try? await http.send(
                HTTPRequest(.get, "\(peer)/members"), by: min(deadline, time.now + .seconds(2)))
            addresses = EtcdHosts.clientAddresses(response?.json)
        }
        await http.shutdown()
        return addresses
    }
}
