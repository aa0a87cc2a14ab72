// Tracks the known etcd servers and the order in which they are tried, for both etcd APIs.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// The base URLs of the etcd servers, and the URL currently in use.
struct EtcdHosts: Sendable {
    /// The URLs from the configuration or from DNS discovery.
    private(set) var configuredURLs: [String]
    /// The addresses to try, in this order.
    private(set) var urls: [String]
    private(set) var currentURL: String
    /// The number of times that ``currentURL`` has changed. Watch streams reconnect when it changes.
    private(set) var serverSwitchCount = 0
    private let initialServerIndex: Int
    /// The DNS discovery, if the configuration specifies a domain.
    var discovery: EtcdDiscovery?
    private let usesOnlyConfiguredEndpoints: Bool
    private var memberListRefreshedAt: Moment?
    /// How long etcd's member list is cached before it is fetched again. If nil, the list is kept for as long as the
    /// current server responds.
    var memberListLifetime: Duration?
    /// The address of this node, if the client is to use an etcd server on it whenever that server works.
    var localHost: String?
    private var nextLocalProbe: Moment?

    init(_ settings: Etcd3Settings, startingAt initialServerIndex: Int, discovery: EtcdDiscovery? = nil) {
        self.discovery = discovery
        usesOnlyConfiguredEndpoints = settings.usesOnlyConfiguredEndpoints
        let scheme = settings.usesTLS ? "https" : "http"
        configuredURLs = settings.endpoints.map { "\(scheme)://\($0)" }.unique
        urls = configuredURLs
        self.initialServerIndex = initialServerIndex
        currentURL = ""
        selectInitialServer()
    }

    /// Selects the first etcd server to use. Members start with different servers, so that they do not all depend on
    /// the same one.
    private mutating func selectInitialServer() {
        if !configuredURLs.isEmpty { currentURL = configuredURLs[abs(initialServerIndex % configuredURLs.count)] }
    }

    /// Replaces the configured etcd addresses with the addresses found in DNS, if there are any. DNS takes precedence,
    /// because the configured addresses might belong to another etcd cluster.
    mutating func useDiscoveredURLs(_ addresses: [String]) {
        if addresses.isEmpty { return }
        let announced = urls.filter { !configuredURLs.contains($0) }
        configuredURLs = addresses.unique
        urls = (configuredURLs + announced).unique
        if !urls.contains(currentURL) { selectInitialServer() }
    }

    /// All addresses in list order, rotated so that the current one comes first.
    var urlsStartingWithCurrent: [String] {
        guard let start = urls.firstIndex(of: currentURL) else { return urls }
        return Array(urls[start...] + urls[..<start])
    }

    /// Returns the address `offset` positions after the current one.
    func host(atOffset offset: Int) throws(RequestFailure) -> String {
        let order = urlsStartingWithCurrent
        if order.isEmpty { throw .notApplied(DCSError(.unreachable, "etcd: no server has been discovered yet")) }
        return order[offset % order.count]
    }

    /// Makes a server that has responded the first one to try.
    mutating func prefer(_ host: String) {
        if host == currentURL { return }
        currentURL = host
        serverSwitchCount += 1
        memberListRefreshedAt = nil
    }

    static let localProbeInterval = Duration.seconds(1)

    /// Returns the URL of the server on this node if another one is in use, at most once per ``localProbeInterval``.
    mutating func beginLocalProbeIfDue(at now: Moment) -> String? {
        guard let localHost, now >= nextLocalProbe ?? now else { return nil }
        let local = urls.filter { $0.contains("//\(localHost):") || $0.contains("//[\(localHost)]:") }
        if local.contains(currentURL) { return nil }
        nextLocalProbe = now + Self.localProbeInterval
        return local.first
    }

    /// Returns true if the member list is due for a refresh (DCS-076), and records that the refresh has started.
    mutating func beginRefreshIfDue(at now: Moment) -> Bool {
        if usesOnlyConfiguredEndpoints { return false }
        if let memberListRefreshedAt, memberListLifetime.map({ now - memberListRefreshedAt < $0 }) ?? true {
            return false
        }
        memberListRefreshedAt = now
        return true
    }

    /// Replaces the addresses with those that the servers advertise.
    mutating func useAdvertisedURLs(_ announced: [String]) {
        let addresses = announced.filter { $0.hasPrefix("http://") || $0.hasPrefix("https://") }
            .map { $0.hasSuffix("/") ? String($0.dropLast()) : $0 }.unique
        if addresses.isEmpty { return }
        urls = addresses
        // Keep the current URL, because it works, even if that server advertises a different address.
        if !urls.contains(currentURL) { urls.append(currentURL) }
    }

    /// Called after no etcd server has responded. Adds the configured addresses back to the server list and schedules a
    /// DNS lookup (DCS-077).
    mutating func scheduleRediscovery() {
        urls = (configuredURLs + urls).unique
        discovery?.isLookupDue = true
        memberListRefreshedAt = nil
    }

    /// Returns the client URLs in an etcd member list. Learners are omitted, because they do not serve clients.
    static func clientAddresses(_ members: JSON?) -> [String] {
        (members?.array ?? []).filter { $0["isLearner"] != true }.flatMap { $0["clientURLs"]?.array ?? [] }
            .compactMap(\.string)
    }
}

/// A client for either etcd API.
protocol EtcdClient: DCSGateway where Server == String {
    var hosts: EtcdHosts { get set }
    /// Returns etcd's member list.
    func fetchEtcdMemberList(by deadline: Moment) async -> JSON?
}

extension EtcdClient {
    /// Divides the timeout so that each etcd server gets three attempts if there is one server, two attempts if there
    /// are two, and one attempt otherwise. The values are the same as in Patroni (DCS-081).
    static var attemptsPerServerByServerCount: [Int] { [3, 2, 1] }
    var serverSwitchCount: Int { hosts.serverSwitchCount }

    func serversToTry(isRetry: Bool, by deadline: Moment) async throws(RequestFailure) -> [String] {
        if let discovery = hosts.discovery, discovery.isLookupDue {
            hosts.discovery?.isLookupDue = false
            hosts.useDiscoveredURLs(await discovery.servers(by: deadline))
        }
        if hosts.urls.isEmpty, let discovery = hosts.discovery { throw .notApplied(discovery.noServersFoundError) }
        return hosts.urlsStartingWithCurrent
    }

    func makePreferredServer(_ host: String) { hosts.prefer(host) }
    func handleAllServersFailed() { hosts.scheduleRediscovery() }

    /// Refreshes the server addresses in the background if a refresh is due.
    func refreshMembersIfDue() {
        guard hosts.beginRefreshIfDue(at: time.now) else { return }
        Task {
            hosts.useAdvertisedURLs(EtcdHosts.clientAddresses(await fetchEtcdMemberList(by: time.now + .seconds(3))))
        }
    }
}
