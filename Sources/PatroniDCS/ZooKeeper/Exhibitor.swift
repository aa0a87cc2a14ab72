// Discovers the ZooKeeper servers by polling Exhibitor (DCS-143).

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

actor Exhibitor {
    private let settings: ExhibitorSettings
    private let time: any TimeSource
    private let logger: Logger
    private let http: HTTPTransport
    /// The servers from the last response.
    private var known: [Endpoint] = []
    private var nextLook: Moment?
    private var isAsking = false

    /// The timeout for each Exhibitor host.
    private static let patience: Duration = .seconds(3.1)
    /// The delay after a round in which no host responded.
    private static let pause: Duration = .seconds(5)

    init(_ settings: ExhibitorSettings, time: any TimeSource, logger: Logger) throws(HTTPFailure) {
        self.settings = settings
        self.time = time
        self.logger = logger
        http = try HTTPTransport(time: time)
    }

    /// Returns immediately if any servers are known, and polls in the background. Returns nil if Exhibitor has never
    /// responded.
    func servers(by deadline: Moment) async -> [Endpoint]? {
        if nextLook.map({ time.now >= $0 }) ?? true, !isAsking {
            isAsking = true
            Task { await look() }
        }
        while known.isEmpty, isAsking, time.now < deadline { await time.sleep(until: time.now + .milliseconds(10)) }
        return known.isEmpty ? nil : known
    }

    private func look() async {
        defer { isAsking = false }
        // Exhibitor runs on every ZooKeeper host, so the discovered hosts might be available when the configured ones
        // are not.
        var hosts = known.map(\.host)
        hosts += settings.hosts.filter { !hosts.contains($0) }
        for host in hosts {
            let url = "http://\(Endpoint(host: host, port: settings.port))/exhibitor/v1/cluster/list"
            guard let answer = try? await http.send(HTTPRequest(.get, url), by: time.now + Self.patience),
                let json = answer.json, let port = json["port"]?.int,
                let names = json["servers"]?.array?.compactMap(\.string), !names.isEmpty
            else { continue }
            known = names.sorted().map { Endpoint(host: $0, port: Int(port)) }
            nextLook = time.now + settings.pollInterval
            return
        }
        logger.warning("exhibitor: no answer from \(hosts.joined(separator: ", ")) on port \(settings.port)")
        nextLook = time.now + min(Self.pause, settings.pollInterval)
    }
}
