// Tracks the API servers and keeps using the current one for as long as it works (DCS-170, DCS-173). Performs no I/O.

import PatroniSupport

/// The address of the `kubernetes` Service and, with `bypass_api_service`, the addresses of the API servers behind it.
struct KubernetesServers: Sendable, Hashable {
    let serviceAddress: KubernetesServer
    /// The servers to try.
    private(set) var candidates: [KubernetesServer]
    private(set) var current: KubernetesServer
    private(set) var serviceBypassState: ServiceBypassState
    /// The Kubernetes resource that lists the API servers. Versions before 1.21 have no EndpointSlices and use
    /// Endpoints.
    private(set) var resourceListingAPIServers = KubernetesResource.endpointslices

    enum ServiceBypassState: Sendable, Hashable {
        case off
        /// `bypass_api_service` is enabled. `since` is when the API server list was last read, or nil if it has yet to
        /// be read.
        case on(since: Moment?)
        /// Permission to read the API server list was denied. The request is repeated later, because permissions can be
        /// granted at run time.
        case suspended(until: Moment)
    }

    /// How long to wait after a permission denial before requesting the API server list again.
    static let denialRetryInterval: Duration = .seconds(600)

    init(serviceAddress: KubernetesServer, bypasses: Bool) {
        self.serviceAddress = serviceAddress
        candidates = [serviceAddress]
        current = serviceAddress
        serviceBypassState = bypasses ? .on(since: nil) : .off
    }

    /// The API servers in the order in which they are tried. The `kubernetes` Service is the last resort, because it
    /// might reach an API server that is missing from the list.
    var serversInRetryOrder: [KubernetesServer] {
        [current] + candidates.filter { $0 != current }
            + (candidates.contains(serviceAddress) || current == serviceAddress ? [] : [serviceAddress])
    }

    /// Returns whether the server list is due for a refresh.
    func isRefreshDue(at now: Moment, after age: Duration) -> Bool {
        switch serviceBypassState {
        case .off: false
        case .on(let since): since.map { now - $0 >= age } ?? true
        case .suspended(let until): now >= until
        }
    }

    /// Replaces the server list. The current server stays in use if it is still listed.
    mutating func update(_ addresses: [Address], certificateName: String, startingAt seed: Int, at now: Moment) {
        if serviceBypassState == .off || addresses.isEmpty { return }
        serviceBypassState = .on(since: now)
        let servers = addresses.map { address in
            KubernetesServer(
                url: KubernetesServer.url("https", certificateName, String(address.port)), addressOverride: address.ip)
        }
        candidates = servers
        // Members start with different servers, so that they do not all depend on the first one.
        if !candidates.contains(current) { current = servers[abs(seed % servers.count)] }
    }

    struct Address: Sendable, Hashable {
        var ip: String
        var port: Int
    }

    /// Suspends `bypass_api_service` because the API server list cannot be used. Returns true if it was not already
    /// suspended.
    mutating func suspendBypass(at now: Moment) -> Bool {
        let wasKnown = if case .suspended = serviceBypassState { true } else { false }
        serviceBypassState = .suspended(until: now + Self.denialRetryInterval)
        candidates = [serviceAddress]
        current = serviceAddress
        return !wasKnown
    }

    /// Switches to Endpoints, for an API server that has no EndpointSlices.
    mutating func fallBackToEndpoints() { resourceListingAPIServers = .endpoints }

    /// Makes a server that has responded the first one to try.
    mutating func prefer(_ server: KubernetesServer) { current = server }

    /// Schedules a refresh of the API server list after no server has responded. The refresh goes through the Service
    /// if necessary.
    mutating func scheduleRefresh() { if case .on = serviceBypassState { serviceBypassState = .on(since: nil) } }

    /// Returns the HTTPS addresses in an Endpoints or EndpointSlice object.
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
