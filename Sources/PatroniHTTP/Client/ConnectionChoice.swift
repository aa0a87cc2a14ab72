// How renewed certificates take over.

import PatroniConfiguration
import SystemPackage

extension ClientTLSSettings {
    /// The files of certificates and keys.
    var files: [FilePath] { [authorities, identity?.certificateFile, identity?.keyFile].compactMap(\.self) }
}

/// Connections that work, and perhaps newer ones that have yet to prove themselves: a renewed certificate that the server
/// refuses must not cost a leader its lease.
struct ConnectionChoice: Sendable {
    private(set) var proven: ClientConnections
    private(set) var candidate: ClientConnections?

    init(_ first: ClientConnections) { proven = first }

    /// The connections for the next request.
    var next: ClientConnections { candidate ?? proven }

    mutating func consider(_ newer: ClientConnections) { candidate = newer }

    /// These connections had an answer. Older ones close with the last request that uses them.
    mutating func worked(_ connections: ClientConnections) {
        guard connections === candidate else { return }
        proven = connections
        candidate = nil
    }

    /// These connections had no answer. Returns the ones to try instead, if there are any.
    mutating func failed(_ connections: ClientConnections) -> ClientConnections? {
        if connections === candidate { candidate = nil }
        return connections === proven ? nil : proven
    }
}
