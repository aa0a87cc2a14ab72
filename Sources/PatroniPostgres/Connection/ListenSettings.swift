// The addresses on which a running PostgreSQL server listens. They can differ from the configured addresses until the
// next restart.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// The settings that determine how the agent and other clients reach PostgreSQL. A change takes effect only when
/// PostgreSQL is restarted (CFG-283).
package struct ListenSettings: Sendable, Hashable {
    package var listenAddresses: String
    package var port: Int
    var socketDirectories: String?
    /// The address at which other hosts reach the server, as published in the member's `conn_url`.
    package var connectAddress: Endpoint

    /// Returns whether PostgreSQL listens on different sockets with the `other` settings. `connectAddress` is not
    /// compared, because a change to it alone needs no restart.
    func listensDifferently(from other: ListenSettings) -> Bool {
        (listenAddresses, port) != (other.listenAddresses, other.port) || socketDirectories != other.socketDirectories
    }
}

extension PostgresSettings {
    package var listenSettings: ListenSettings {
        get {
            ListenSettings(
                listenAddresses: listenAddresses, port: port,
                socketDirectories: parameters[Self.socketDirectories]?.string, connectAddress: connectAddress)
        }
        set {
            (listenAddresses, port, connectAddress) = (newValue.listenAddresses, newValue.port, newValue.connectAddress)
            parameters[Self.socketDirectories] = newValue.socketDirectories.map(JSON.string)
        }
    }

    private static let socketDirectories = "unix_socket_directories"
}

extension Postmaster {
    /// Returns the listen settings in `postmaster.pid` if they differ from `desired`, and otherwise nil. They can
    /// differ if a previous agent process started PostgreSQL before the settings were changed.
    package func listenSettings(differingFrom desired: ListenSettings, by deadline: Moment) async -> ListenSettings? {
        await pidFile(by: deadline)?.listenSettings(differingFrom: desired)
    }
}

extension PostmasterFile {
    func listenSettings(differingFrom desired: ListenSettings) -> ListenSettings? {
        var actual = desired
        if let port, port != desired.port {
            actual.port = port
            // Use the actual port in `connectAddress` only if the configured connect port equals the configured listen
            // port. A separate connect port cannot be derived from `postmaster.pid`.
            if desired.connectAddress.port == desired.port { actual.connectAddress.port = port }
            if let socketDirectory { actual.socketDirectories = socketDirectory }
        }
        let addresses = desired.listenAddresses.split(separator: ",").map(\.trimmed)
        if let listenAddress, !addresses.contains(listenAddress) { actual.listenAddresses = listenAddress }
        return actual == desired ? nil : actual
    }
}
