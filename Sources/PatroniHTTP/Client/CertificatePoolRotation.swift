// Switches to renewed certificates, with a fallback to the previous ones.

import PatroniConfiguration
import SystemPackage

extension ClientTLSSettings {
    /// The paths of the certificate and key files.
    var files: [FilePath] { [caFile, identity?.certificateFile, identity?.keyFile].compactMap(\.self) }
}

/// Holds the connection pool whose certificates are known to work, and optionally a pool with renewed certificates that
/// has not completed a request yet. The old pool is kept as a fallback, so that the leader does not lose its lock if
/// the DCS rejects a renewed certificate.
struct CertificatePoolRotation: Sendable {
    private(set) var knownWorkingPool: HTTPConnectionPool
    private(set) var untestedRenewedPool: HTTPConnectionPool?

    init(_ first: HTTPConnectionPool) { knownWorkingPool = first }

    /// The pool for the next request.
    var poolForNextRequest: HTTPConnectionPool { untestedRenewedPool ?? knownWorkingPool }

    mutating func setRenewedPool(_ newer: HTTPConnectionPool) { untestedRenewedPool = newer }

    /// Records that a request through this pool received a response. If the pool has the renewed certificates, it
    /// replaces the old pool, which closes when its last request ends.
    mutating func recordSuccess(_ connections: HTTPConnectionPool) {
        guard connections === untestedRenewedPool else { return }
        knownWorkingPool = connections
        untestedRenewedPool = nil
    }

    /// Records that a pool received no response. Returns the pool to try instead, if any.
    mutating func recordFailure(_ connections: HTTPConnectionPool) -> HTTPConnectionPool? {
        if connections === untestedRenewedPool { untestedRenewedPool = nil }
        return connections === knownWorkingPool ? nil : knownWorkingPool
    }
}
