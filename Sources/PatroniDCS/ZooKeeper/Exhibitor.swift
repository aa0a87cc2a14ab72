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
    private var knownServers: [Endpoint] = []
    private var nextPoll: Moment?
    private var isPolling = false

    /// The timeout for each Exhibitor host.
    private static let timeout: Duration = .seconds(3.1)
    /// The delay after a round in which no host responded.
    private static let retryDelay: Duration = .seconds(5)

    init(_ settings: ExhibitorSettings, time: any TimeSource, logger: Logger) throws(HTTPFailure) {
        self.settings = settings
        self.time = time
        self.logger = logger
        http = try HTTPTransport(time: time)
    }

    /// Returns the ZooKeeper servers, or nil if Exhibitor has never responded. Starts a background poll of Exhibitor if
    /// one is due. The call waits for that poll only if no server is known yet.
    func servers(by deadline: Moment) async -> [Endpoint]? {
        if nextPoll.map({ time.now >= $0 }) ?? true, !isPolling {
            isPolling = true
            Task { await poll() }
        }
        while knownServers.isEmpty, isPolling, time.now < deadline {
            await time.sleep(until: time.now + .milliseconds(10))
        }
        return knownServers.isEmpty ? nil : knownServers
    }

    private func poll() async {
        defer { isPolling = false }
        // Try the previously discovered hosts as well as the configured hosts, because Exhibitor runs on every
        // ZooKeeper host.
        var hosts = knownServers.map(\.host)
        hosts += settings.hosts.filter { !hosts.contains($0) }
        for host in hosts {
            let url = "http://\(Endpoint(host: host, port: settings.port))/exhibitor/v1/cluster/list"
            guard let response = try? await http.send(HTTPRequest(.get, url), by: time.now + Self.timeout),
                let json = response.json, let port = json["port"]?.int,
                let names = json["servers"]?.array?.compactMap(\.string), !names.isEmpty
            else { continue }
            knownServers = names.sorted().map { Endpoint(host: $0, port: Int(port)) }
            nextPoll = time.now + settings.pollInterval
            return
        }
        logger.warning("exhibitor: no response from \(hosts.joined(separator: ", ")) on port \(settings.port)")
        nextPoll = time.now + min(Self.retryDelay, settings.pollInterval)
    }
}
