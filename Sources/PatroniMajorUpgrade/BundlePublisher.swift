// Prepares the upgraded cluster for replicas that link their table files, before it accepts clients.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// A problem does not fail the upgrade. It is recorded in the plan, and the replicas take base backups.
struct BundlePublisher: Sendable {
    private let plan: ReplicaLinkPlan
    private let server: IsolatedServer
    private let layout: UpgradeLayout
    private let context: UpgradeContext
    private let finalControl: Result<ControlFingerprint, JobFailure>
    private let shutdown: FileStamp?

    /// Call this initializer before pg_upgrade, which starts the old cluster and so changes its checkpoint.
    init?(
        _ plan: ReplicaLinkPlan?, old: IsolatedServer, new: IsolatedServer, in layout: UpgradeLayout,
        _ context: UpgradeContext
    ) async {
        guard let plan else { return nil }
        (self.plan, server, self.layout, self.context) = (plan, new, layout, context)
        finalControl = await Result.of { () async throws(JobFailure) in
            try await ControlFingerprint(of: old.dataDirectory, binaries: old.binaries, time: context.time)
        }
        shutdown = await offPool { FileStamp(layout.controlFile) }
    }

    /// Returns the plan with its bundle. No server must run on the new cluster afterwards, until it is the primary.
    /// Throws only if the task is cancelled.
    func publish(after checkpoint: LSN) async throws(JobFailure) -> ReplicaLinkPlan {
        var plan = plan
        do throws(JobFailure) {
            let (old, directory) = (try finalControl.get(), server.dataDirectory)
            let new = try await ControlFingerprint(of: directory, binaries: server.binaries, time: context.time)
            guard let shutdown, let segment = new["Latest checkpoint's REDO WAL file"],
                [old, new].allSatisfy({ $0["Database cluster state"] == ControlState.shutDown.rawValue })
            else { throw JobFailure("the primary was not shut down cleanly") }
            let digest = try await BundleArchive(layout: layout, binaries: server.binaries).create(
                unmodifiedSince: shutdown)
            plan.bundle = UpgradeBundle(
                digest: digest, finalCheckpoint: checkpoint, finalControlValues: old.values, firstSegment: segment)
        } catch {
            if Task.isCancelled { throw error }
            plan.problem = error.explanation
        }
        return plan
    }
}
