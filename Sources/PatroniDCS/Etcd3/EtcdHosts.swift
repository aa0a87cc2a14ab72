// Which etcd servers there are, and which one is asked first: the same for both of etcd's APIs.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// The list of base addresses and the one that works.
struct EtcdHosts: Sendable {
    /// From the configuration, or from DNS discovery.
    private(set) var configured: [String]
    /// The addresses to try, in this order.
    private(set) var list: [String]
    private(set) var current: String
    /// Counts how often ``current`` changed: streams move with it.
    private(set) var generation = 0
    private let number: Int
    /// Where addresses are looked up, when the configuration names a domain.
    var discovery: EtcdDiscovery?
    private let usesFixedList: Bool
    private var announcedAt: Moment?
    /// How long the addresses count that the servers have announced; nil: for as long as the server in use answers.
    var announcementLifetime: Duration?

    init(_ settings: Etcd3Settings, startingAt number: Int, discovery: EtcdDiscovery? = nil) {
        self.discovery = discovery
        usesFixedList = settings.usesFixedList
        let scheme = settings.usesTLS ? "https" : "http"
        configured = settings.endpoints.map { "\(scheme)://\($0)" }.unique
        list = configured
        self.number = number
        current = ""
        begin()
    }

    /// Members begin at different servers, so that not all depend on the first.
    private mutating func begin() {
        if !configured.isEmpty { current = configured[abs(number % configured.count)] }
    }

    /// Addresses from DNS replace the configured ones, which may belong to another cluster and count only when DNS has none.
    mutating func discovered(_ addresses: [String]) {
        if addresses.isEmpty { return }
        let announced = list.filter { !configured.contains($0) }
        configured = addresses.unique
        list = (configured + announced).unique
        if !list.contains(current) { begin() }
    }

    /// All addresses, the working one first, the others in the list's order behind it.
    var inOrder: [String] {
        guard let start = list.firstIndex(of: current) else { return list }
        return Array(list[start...] + list[..<start])
    }

    /// The working one, or the one `offset` places behind it.
    func behind(_ offset: Int) throws(RequestFailure) -> String {
        let order = inOrder
        if order.isEmpty { throw .notDone(StoreFailure(.unreachable, "etcd: no server is known yet")) }
        return order[offset % order.count]
    }

    /// This server answered: it is asked first from now on.
    mutating func pin(_ host: String) {
        if host == current { return }
        current = host
        generation += 1
        announcedAt = nil
    }

    /// Is it time to ask for the addresses of all servers (DCS-076)? True once for each time.
    mutating func beginsAnnouncement(at now: Moment) -> Bool {
        if usesFixedList { return false }
        if let announcedAt, announcementLifetime.map({ now - announcedAt < $0 }) ?? true { return false }
        announcedAt = now
        return true
    }

    /// The servers have announced their addresses.
    mutating func learn(_ announced: [String]) {
        let addresses = announced.filter { $0.hasPrefix("http://") || $0.hasPrefix("https://") }
            .map { $0.hasSuffix("/") ? String($0.dropLast()) : $0 }.unique
        if addresses.isEmpty { return }
        list = addresses
        // A working connection is kept, even if the server announces another address.
        if !list.contains(current) { list.append(current) }
    }

    /// No server answered: the configured addresses are tried again, and those that DNS has now (DCS-077).
    mutating func reconsider() {
        list = (configured + list).unique
        discovery?.isDue = true
        announcedAt = nil
    }

    /// The addresses for clients in a list of etcd's members. A learner serves none.
    static func clientAddresses(_ members: JSON?) -> [String] {
        (members?.array ?? []).filter { $0["isLearner"] != true }.flatMap { $0["clientURLs"]?.array ?? [] }
            .compactMap(\.string)
    }
}

/// A gateway to etcd's servers, by either API.
protocol EtcdClient: StoreGateway where Server == String {
    var hosts: EtcdHosts { get set }
    /// The list of members that the servers keep.
    func members(by deadline: Moment) async -> JSON?
}

extension EtcdClient {
    /// As Patroni divides its time (DCS-081).
    static var tries: [Int] { [3, 2, 1] }
    var generation: Int { hosts.generation }

    func candidates(isAgain: Bool, by deadline: Moment) async throws(RequestFailure) -> [String] {
        if let discovery = hosts.discovery, discovery.isDue {
            hosts.discovery?.isDue = false
            hosts.discovered(await discovery.servers(by: deadline))
        }
        if hosts.list.isEmpty, let discovery = hosts.discovery { throw .notDone(discovery.failure) }
        return hosts.inOrder
    }

    func prefer(_ host: String) { hosts.pin(host) }
    func doubtServers() { hosts.reconsider() }

    /// Asks in the background for the addresses of all servers, when that is due.
    func learnMembers() {
        guard hosts.beginsAnnouncement(at: time.now) else { return }
        Task { hosts.learn(EtcdHosts.clientAddresses(await members(by: time.now + .seconds(3)))) }
    }
}
