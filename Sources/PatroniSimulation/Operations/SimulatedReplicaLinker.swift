// The checks of a model replica that links its files into an upgraded cluster.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct SimulatedReplicaLinker: ReplicaLinking {
    let server: SimulatedServer

    private var model: ModelServer {
        server.world.postgresServers.advance(to: server.world.now)
        return server.world.postgresServers[server.id]
    }

    /// Returns the bundle of the upgrade from `old` to `new`.
    static func bundle(from old: ModelDataDirectory, to new: ModelDataDirectory) -> UpgradeBundle {
        UpgradeBundle(
            digest: new.systemIdentifier.text, finalCheckpoint: old.checkpoint,
            finalControlValues: controlValues(of: old),
            firstSegment: String(repeating: "0", count: 24))
    }

    private static func controlValues(of files: ModelDataDirectory) -> [String] {
        [files.systemIdentifier.text, "\(files.checkpoint)", "\(files.checkpointTimeline)"]
    }

    func obstacle(following leader: Member?) async -> String? { nil }

    func replay(to bundle: UpgradeBundle) async throws(JobFailure) {
        for _ in 0..<5 where model.phase != .stopped && model.files?.replayed ?? .zero <= bundle.finalCheckpoint {
            guard await server.cancellableDelay(.milliseconds(100)...(.seconds(1))) else {
                throw JobFailure("the step was cancelled")
            }
        }
    }

    func verifyStoppedReplica(for bundle: UpgradeBundle) async throws(JobFailure) {
        guard model.phase == .stopped, let files = model.files, files.state == .shutDownInRecovery,
            Self.controlValues(of: files) == bundle.finalControlValues
        else { throw JobFailure("the replica was not shut down at the final checkpoint") }
    }

    func report(method: String?, isTentative: Bool) async {}
    func deleteBundle() async {}
}
