// Decides how a replica makes room for its base backup of the restored primary.

import PatroniClusterModel
import PatroniMajorUpgrade
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct ReplicaSpace: Sendable {
    /// Why the base backup cannot be taken next to the replica's current data.
    private(set) var obstacle: Finding?
    /// The replica's own copy of the data that an undo returns to, if there is no room for a third copy. The base backup
    /// contains all of its commits.
    private(set) var dataToDelete: PreviousData?

    /// See ``StagingSpace/capacity``.
    private(set) var capacity: Int64 = 0

    /// `bytes` is the size of the restored databases, or nil to assume that of the current ones.
    init(for request: RestoreRequest, bytes: Int64?, in layout: UpgradeLayout) async throws(JobFailure) {
        (obstacle, dataToDelete, capacity) = try await runFileOperation {
            () throws(FileError) -> (Finding?, PreviousData?, Int64) in
            if let obstacle = RestoreWorkspace(layout).replacementObstacle { return (obstacle, nil, 0) }
            let space = try StagingSpace(in: layout)
            guard let shortage = space.shortage(forDatabaseBytes: bytes) else { return (nil, nil, space.capacity) }
            guard request.target == nil, let timeline = request.timeline,
                let previous = try PreviousData.all(in: layout).first(where: { $0.isNamed(after: timeline) }),
                case let larger = try StagingSpace(in: layout, replacing: previous.path),
                larger.shortage(forDatabaseBytes: bytes) == nil
            else { return (shortage, nil, space.capacity) }
            return (nil, previous, larger.capacity)
        }
    }

    var finding: Finding {
        if let obstacle { return Finding(.notice, "will stay stopped after the restore: \(obstacle.text)") }
        let step = "take a base backup of the restored primary, and keep the current data"
        guard let dataToDelete else { return Finding(.ok, step) }
        return Finding(.notice, "delete \"\(dataToDelete.path)\" after the switch for lack of space, \(step)")
    }
}
