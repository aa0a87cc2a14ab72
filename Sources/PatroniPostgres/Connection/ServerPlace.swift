// Where a running server is reached. The settings may name another place already, which counts from the next start on.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// What only a start can change about how a server is reached, by its agent and by others (CFG-283).
package struct ServerPlace: Sendable, Hashable {
    package var listenAddresses: String
    package var port: Int
    var socketDirectories: String?
    /// Where others reach the server; stands in the member's `conn_url`.
    package var connectAddress: Endpoint

    /// True when the server itself would have to move; another address for the others alone counts at once.
    func isElsewhere(than other: ServerPlace) -> Bool {
        (listenAddresses, port) != (other.listenAddresses, other.port) || socketDirectories != other.socketDirectories
    }
}

extension PostgresSettings {
    package var place: ServerPlace {
        get {
            ServerPlace(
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
    /// Where the server listens by its own account, when that is not what `wanted` says: it may have been started
    /// before the settings were changed, and by an agent that is gone.
    package func place(unlike wanted: ServerPlace, by deadline: Moment) async -> ServerPlace? {
        await file(by: deadline)?.place(unlike: wanted)
    }
}

extension PostmasterFile {
    func place(unlike wanted: ServerPlace) -> ServerPlace? {
        var place = wanted
        if let port, port != wanted.port {
            place.port = port
            // When others use another port than the server's own, only the configuration knows which.
            if wanted.connectAddress.port == wanted.port { place.connectAddress.port = port }
            if let socketDirectory { place.socketDirectories = socketDirectory }
        }
        let addresses = wanted.listenAddresses.split(separator: ",").map(\.trimmed)
        if let listenAddress, !addresses.contains(listenAddress) { place.listenAddresses = listenAddress }
        return place == wanted ? nil : place
    }
}
