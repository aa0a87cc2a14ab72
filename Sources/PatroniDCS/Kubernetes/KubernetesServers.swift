// Which API servers there are and which one is used: the current one for as long as it works (DCS-170, DCS-173). Pure.

import PatroniSupport

/// The Service's address and, when it is bypassed, the servers behind it.
struct KubernetesServers: Sendable, Hashable {
    let service: KubernetesServer
    /// The servers to try.
    private(set) var list: [KubernetesServer]
    private(set) var current: KubernetesServer
    private(set) var bypass: Bypass
    /// The kind of object that lists the servers: API servers before 1.21 have no EndpointSlices.
    private(set) var source = KubernetesResource.endpointslices

    enum Bypass: Sendable, Hashable {
        case off
        /// The list was read at this time; nil: never yet.
        case on(since: Moment?)
        /// We have no right to read the list. It is asked for again later, because rights can be given while we run.
        case refused(until: Moment)
    }

    /// How long to wait after a refusal before the list is asked for again.
    static let refusalLasts: Duration = .seconds(600)

    init(service: KubernetesServer, bypasses: Bool) {
        self.service = service
        list = [service]
        current = service
        bypass = bypasses ? .on(since: nil) : .off
    }

    /// The Service comes last: it may know a server that we don't.
    var inOrder: [KubernetesServer] {
        [current] + list.filter { $0 != current } + (list.contains(service) || current == service ? [] : [service])
    }

    /// Is it time to read the list of servers?
    func isDue(at now: Moment, after age: Duration) -> Bool {
        switch bypass {
        case .off: false
        case .on(let since): since.map { now - $0 >= age } ?? true
        case .refused(let until): now >= until
        }
    }

    /// Takes over the list as it is now. The current server stays when it is still listed.
    mutating func learn(_ addresses: [Address], certificateName: String, startingAt seed: Int, at now: Moment) {
        if bypass == .off || addresses.isEmpty { return }
        bypass = .on(since: now)
        let servers = addresses.map { address in
            KubernetesServer(
                url: KubernetesServer.url("https", certificateName, String(address.port)), address: address.ip)
        }
        list = servers
        // Members begin at different servers, so that not all depend on the first.
        if !list.contains(current) { current = servers[abs(seed % servers.count)] }
    }

    struct Address: Sendable, Hashable {
        var ip: String
        var port: Int
    }

    /// We have no right to read the list. True when that is news.
    mutating func noteRefusal(at now: Moment) -> Bool {
        let wasKnown = if case .refused = bypass { true } else { false }
        bypass = .refused(until: now + Self.refusalLasts)
        list = [service]
        current = service
        return !wasKnown
    }

    /// This API server has no EndpointSlices.
    mutating func fallBack() { source = .endpoints }

    /// This server answered: it is asked first from now on.
    mutating func pin(_ server: KubernetesServer) { current = server }

    /// No server answered: a new list is read as soon as possible, if need be through the Service.
    mutating func doubt() { if case .on = bypass { bypass = .on(since: nil) } }

    /// The addresses that serve https, out of Endpoints or an EndpointSlice.
    static func addresses(in json: JSON) -> [Address] {
        func port(_ ports: JSON?) -> Int? {
            ports?.array?.first { $0["name"]?.string == "https" && ($0["protocol"]?.string ?? "TCP") == "TCP" }?[
                "port"]?
                .int.map { Int(clamping: $0) }
        }
        if let endpoints = json["endpoints"]?.array {
            guard let port = port(json["ports"]) else { return [] }
            return endpoints.filter { $0["conditions"]?["ready"]?.bool ?? true }
                .flatMap { $0["addresses"]?.array ?? [] }.compactMap { $0.string.map { Address(ip: $0, port: port) } }
        }
        return (json["subsets"]?.array ?? []).flatMap { subset -> [Address] in
            guard let port = port(subset["ports"]) else { return [] }
            return (subset["addresses"]?.array ?? []).compactMap {
                $0["ip"]?.string.map { Address(ip: $0, port: port) }
            }
        }
    }
}
