// Finds etcd's servers by the SRV records of a domain (DCS-078).

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct EtcdDiscovery: Sendable {
    typealias Finder = @Sendable (String) -> [ServiceRecord]

    let domain: ServiceDomain
    let time: any TimeSource
    private let find: Finder
    /// Servers are looked up at first, and whenever none of them has answered (DCS-077).
    var isDue = true

    /// Nil when the configuration names no domain.
    init?(_ settings: Etcd3Settings, time: any TimeSource, find: @escaping Finder = { ServiceRecord.find($0) }) {
        guard let domain = settings.discovery else { return nil }
        (self.domain, self.time, self.find) = (domain, time, find)
    }

    /// The failure of a call when no server is known.
    var failure: StoreFailure {
        StoreFailure(.unreachable, "no SRV record of \(domain.name) names an etcd server: check srv and srv_suffix")
    }

    /// The first service that has records counts: etcd's names for its clients, their shorter forms, and then the names of
    /// its peers, which know where clients are served.
    private static let services = [
        "etcd-client-ssl", "etcd-client", "etcd-ssl", "etcd", "etcd-server-ssl", "etcd-server",
    ]

    /// Base addresses; empty when nothing was found by the deadline.
    func servers(by deadline: Moment) async -> [String] {
        for service in Self.services where time.now < deadline {
            let suffix = domain.suffix.map { "-\($0)" } ?? ""
            let name = "_\(service)\(suffix)._tcp.\(domain.name)"
            let records = await offPool(by: deadline, time: time) { [find] in find(name) } ?? []
            let scheme = service.hasSuffix("-ssl") ? "https" : "http"
            let found = records.map { "\(scheme)://\(Endpoint(host: $0.host, port: $0.port))" }
            let addresses = service.contains("-server") ? await clientAddresses(from: found, by: deadline) : found
            if !addresses.isEmpty { return addresses }
        }
        return []
    }

    /// Any peer knows the addresses of all. Its certificate is made for other peers: it isn't verified, and nothing secret is
    /// sent.
    private func clientAddresses(from peers: [String], by deadline: Moment) async -> [String] {
        var tls = ClientTLSSettings()
        tls.verifiesServer = false
        guard !peers.isEmpty, let http = try? HTTPTransport(tls: tls, time: time) else { return [] }
        var addresses: [String] = []
        for peer in peers where addresses.isEmpty {
            let answer = try? await http.send(
                HTTPRequest(.get, "\(peer)/members"), by: min(deadline, time.now + .seconds(2)))
            addresses = EtcdHosts.clientAddresses(answer?.json)
        }
        await http.shutdown()
        return addresses
    }
}
