// Switches to renewed certificates, with a fallback to the previous ones.

import PatroniConfiguration
import SystemPackage

extension ClientTLSSettings {
    /// The paths of the certificate and key files.
    var files: [FilePath] { [caFile, identity?.certificateFile, identity?.keyFile].compactMap(\.self) }
}

/// The pool that is known to work, and optionally a newer one that has not succeeded yet. A renewed certificate that
/// the server rejects must not cost the leader its lock.
struct PoolRotation: Sendable {
    private(set) var verified: HTTPConnectionPool
    private(set) var candidate: HTTPConnectionPool?

    init(_ first: HTTPConnectionPool) { verified = first }

    /// The pool for the next request.
    var next: HTTPConnectionPool { candidate ?? verified }

    mutating func setCandidate(_ newer: HTTPConnectionPool) { candidate = newer }

    /// Records that a pool received a response. An older pool closes when its last request ends.
    mutating func recordSuccess(_ connections: HTTPConnectionPool) {
        guard connections === candidate else { return }
        verified = connections
        candidate = nil
    }

    /// Records that a pool received no response. Returns the pool to try instead, if any.
    mutating func recordFailure(_ connections: HTTPConnectionPool) -> HTTPConnectionPool? {
        if connections === candidate { candidate = nil }
        return connections === verified ? nil : verified
    }
}
