// Switches to renewed certificates, with a fallback to the previous ones.

import PatroniConfiguration
import SystemPackage

extension ClientTLSSettings {
    /// The paths of the certificate and key files.
    var files: [FilePath] { [caFile, identity?.certificateFile, identity?.keyFile].compactMap(\.self) }
}

/// Switches from a connection pool with the old client certificates to a pool with renewed ones. The old pool remains
/// as a fallback until a request through the new pool succeeds, so that the leader does not lose its lock if the DCS
/// rejects a renewed certificate.
struct CertificatePoolRotation: Sendable {
    private(set) var knownWorkingPool: HTTPConnectionPool
    private(set) var untestedRenewedPool: HTTPConnectionPool?

    init(_ first: HTTPConnectionPool) { knownWorkingPool = first }

    /// The pool for the next request.
    var poolForNextRequest: HTTPConnectionPool { untestedRenewedPool ?? knownWorkingPool }

    mutating func setRenewedPool(_ newer: HTTPConnectionPool) { untestedRenewedPool = newer }

    /// Records that a request through the given pool received a response. If that pool uses the renewed certificates,
    /// it replaces the old pool. The old pool closes after its last request.
    mutating func recordSuccess(_ connections: HTTPConnectionPool) {
        guard connections === untestedRenewedPool else { return }
        knownWorkingPool = connections
        untestedRenewedPool = nil
    }

    /// Records that a request through the given pool failed. Returns the known working pool as a fallback, or nil if
    /// that is the pool that failed.
    mutating func recordFailure(_ connections: HTTPConnectionPool) -> HTTPConnectionPool? {
        if connections === untestedRenewedPool { untestedRenewedPool = nil }
        return connections === knownWorkingPool ? nil : knownWorkingPool
    }
}
