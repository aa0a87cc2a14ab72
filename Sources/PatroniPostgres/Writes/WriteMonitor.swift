// Runs the write probes, and decides when a periodic one has to log in again.

import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// An open session does not prove that clients can log in, but a new one for every reader fills the log. The periodic
/// probes therefore keep their session until there is a reason to doubt it.
@PostgresActor
struct WriteMonitor {
    private let base: BaseComponents
    private let dataSize: DatabaseSizeCache
    private let session: WriteProbeSession

    init(_ base: BaseComponents) {
        (self.base, dataSize) = (base, DatabaseSizeCache(time: base.time))
        session = WriteProbeSession(base.connections.diagnosticsInspector)
    }

    func probe(_ kind: WriteProbeKind, by deadline: Moment) async -> WriteReport? {
        guard let postmaster = base.tracker.runningPostmaster else { return nil }
        let settings = base.connections.settings
        if kind != .commit, await offPool(by: deadline, { Self.mightRejectLogins(postmaster.pid) }) != false {
            await session.inspector.close()
        }
        let probe = WriteProbe(settings: settings, time: base.time, session: kind == .commit ? nil : session)
        guard var report = await probe.run(kind, by: deadline) else { return nil }
        if report.outcome == .written {
            report.baseBackupSize = await dataSize.currentSize(settings, refreshes: kind == .commit)
        } else {
            await session.inspector.close()
        }
        return report
    }

    /// Whether the postmaster is stopped, or its shared memory files have been removed. This call blocks.
    private nonisolated static func mightRejectLogins(_ pid: Int32) -> Bool {
        if ProcessTable.entry(pid)?.isSuspended == true { return true }
        let mappings = (try? FileReading.bytes(FilePath("/proc/\(pid)/maps"))) ?? []
        return mappings.split(separator: UInt8(ascii: "\n")).contains { line in
            line.last == UInt8(ascii: ")") && String(decoding: line, as: UTF8.self).contains("/dev/shm/PostgreSQL.")
        }
    }
}
