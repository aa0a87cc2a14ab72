// Splits a connection string into one attempt per address. libpq applies `connect_timeout` only in blocking mode. In
// polling mode, it waits indefinitely for an unresponsive address and never tries the next.

import PatroniPlatform

extension ConnectionString {
    /// Returns one connection string per address, in order. A string that only libpq can interpret (a socket, a service
    /// or an invalid value) is not split. This call blocks while it resolves host names.
    func splitByAddress() -> [ConnectionString] {
        guard let hosts = commaSeparatedValues(of: "host"), parameters["hostaddr"] == nil else { return [self] }
        let ports = commaSeparatedValues(of: "port") ?? []
        guard ports.count < 2 || ports.count == hosts.count else { return [self] }
        let attempts = hosts.enumerated().flatMap { index, host in
            var single = self
            single["host"] = host
            if ports.count > 1 { single["port"] = ports[index] }
            return single.splitByResolvedAddress(of: host)
        }
        guard attempts.count > 1, parameters["target_session_attrs"] == "prefer-standby" else { return attempts }
        // Emulate `prefer-standby`. Each attempt connects to only one server, so try all addresses with `standby`
        // first, and then all addresses again with `any`.
        return ["standby", "any"].flatMap { sessionAttribute in
            attempts.map { attempt in
                var single = attempt
                single["target_session_attrs"] = sessionAttribute
                return single
            }
        }
    }

    private func commaSeparatedValues(of keyword: String) -> [String]? {
        parameters[keyword]?.split(separator: ",", omittingEmptySubsequences: false).map(\.trimmed)
    }

    private func splitByResolvedAddress(of host: String) -> [ConnectionString] {
        if host.isEmpty || host.hasPrefix("/") || host.hasPrefix("@") { return [self] }
        let addresses = HostResolver.addresses(of: host)
        if addresses.isEmpty || addresses == [host] { return [self] }
        return addresses.map { address in
            var single = self
            // `host` is kept in addition to `hostaddr`, because certificates and passfiles match on the host name.
            single["hostaddr"] = address
            return single
        }
    }
}
