// The addresses behind a connection string, one attempt for each. libpq knows a deadline only where it waits itself: polled,
// as it is here, it stays at a silent address and never asks those behind it.

import PatroniPlatform

extension ConnectionString {
    /// One string for each address, in order. A string that only libpq can interpret stays whole: sockets, services,
    /// mistakes. Blocking: names are looked up.
    func attempts() -> [ConnectionString] {
        guard let hosts = parts("host"), parameters["hostaddr"] == nil else { return [self] }
        let ports = parts("port") ?? []
        guard ports.count < 2 || ports.count == hosts.count else { return [self] }
        let attempts = hosts.enumerated().flatMap { index, host in
            var one = self
            one["host"] = host
            if ports.count > 1 { one["port"] = ports[index] }
            return one.byAddress(host)
        }
        guard attempts.count > 1, parameters["target_session_attrs"] == "prefer-standby" else { return attempts }
        // Each attempt knows only its own server: a primary will do when no address leads to a standby.
        return ["standby", "any"].flatMap { wish in
            attempts.map { attempt in
                var one = attempt
                one["target_session_attrs"] = wish
                return one
            }
        }
    }

    private func parts(_ keyword: String) -> [String]? {
        parameters[keyword]?.split(separator: ",", omittingEmptySubsequences: false).map(\.trimmed)
    }

    private func byAddress(_ host: String) -> [ConnectionString] {
        if host.isEmpty || host.hasPrefix("/") || host.hasPrefix("@") { return [self] }
        let addresses = HostResolver.addresses(of: host)
        if addresses.isEmpty || addresses == [host] { return [self] }
        return addresses.map { address in
            var one = self
            // The name stays beside the address: certificates and passfiles speak of names.
            one["hostaddr"] = address
            return one
        }
    }
}
