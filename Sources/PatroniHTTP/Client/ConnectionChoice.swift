// Switches to renewed certificates, with a fallback to the previous ones.

import PatroniConfiguration
import SystemPackage

extension ClientTLSSettings {
    /// The paths of the certificate and key files.
    var files: [FilePath] { [authorities, identity?.certificateFile, identity?.keyFile].compactMap(\.self) }
}

/// The pool that is known to work, and optionally a newer one that has not succeeded yet. A renewed certificate that
/// the server rejects must not cost the leader its lock.
struct ConnectionChoice: Sendable {
    private(set) var proven: ClientConnections
    private(set) var candidate: ClientConnections?

    init(_ first: ClientConnections) { proven = first }

    /// The pool for the next request.
    var next: ClientConnections { candidate ?? proven }

    mutating func consider(_ newer: ClientConnections) { candidate = newer }

    /// Records that a pool received a response. An older pool closes when its last request ends.
    mutating func worked(_ connections: ClientConnections) {
        guard connections === candidate else { return }
        proven = connections
        candidate = nil
    }

    /// Records that a pool received no response. Returns the pool to try instead, if any.
    mutating func failed(_ connections: ClientConnections) -> ClientConnections? {
        if connections === candidate { candidate = nil }
        return connections === proven ? nil : proven
    }
}
