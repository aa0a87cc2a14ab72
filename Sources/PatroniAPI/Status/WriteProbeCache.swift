// Caches the results of write probes, so that a probe runs at most every few seconds regardless of the number of
// clients.

import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Caches the results of the probes that test whether PostgreSQL accepts writes. Every probe opens a connection, and a
/// commit probe also writes WAL that has to be archived.
struct WriteProbeCache {
    private let backend: any APIBackend
    private let reports: ProbeResultCache<WriteReport?>

    init(_ backend: any APIBackend, time: any TimeSource) {
        self.backend = backend
        reports = ProbeResultCache(time: time)
    }

    /// Returns a recent report, or nil if this member is not a primary.
    func recentReport(_ kind: WriteProbeKind = .commit) async -> WriteReport? {
        await reports.result(of: kind) { await backend.probeWrite(kind) }
    }
}
