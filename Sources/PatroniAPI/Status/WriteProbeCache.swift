// Caches the results of write probes, so that a probe runs at most every few seconds regardless of the number of
// clients.

import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Caches the results of the probes that test whether PostgreSQL accepts writes. Every probe opens a connection, and a
/// commit probe also writes WAL that has to be archived. Commit probes and read-only probes are cached separately, so
/// that requesting a read-only probe never causes a write.
actor WriteProbeCache {
    /// How long a report is cached. It is short, because an administrator who has just fixed a problem checks again
    /// immediately.
    private static let lifetime: Duration = .seconds(2)

    private let backend: any APIBackend
    private let time: any TimeSource
    private var lastReports: [WriteProbeKind: (at: Moment, report: WriteReport?)] = [:]
    private var runningProbes: [WriteProbeKind: Task<WriteReport?, Never>] = [:]

    init(_ backend: any APIBackend, time: any TimeSource) {
        self.backend = backend
        self.time = time
    }

    /// Returns a recent report, or nil if this member is not a primary.
    func recentReport(_ kind: WriteProbeKind = .commit) async -> WriteReport? {
        if let last = lastReports[kind], time.now - last.at < Self.lifetime { return last.report }
        if let probe = runningProbes[kind] { return await probe.value }
        let task = Task { [backend] in await backend.probeWrite(kind) }
        runningProbes[kind] = task
        let report = await task.value
        lastReports[kind] = (time.now, report)
        runningProbes[kind] = nil
        return report
    }
}
