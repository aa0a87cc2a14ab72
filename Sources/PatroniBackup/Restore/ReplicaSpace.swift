// Decides how a replica makes room for its base backup of the restored primary.

import PatroniClusterModel
import PatroniMajorUpgrade
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

struct ReplicaSpace: Sendable {
    /// Why the base backup cannot be taken next to the replica's current data.
    private(set) var obstacle: Finding?
    /// The replica's own copy of the data that an undo returns to, if there is no room for a third copy. The base backup
    /// contains all of its commits.
    private(set) var dataToDelete: PreviousData?

    init(for request: RestoreRequest, in layout: UpgradeLayout) async throws(JobFailure) {
        (obstacle, dataToDelete) = try await runFileOperation { () throws(FileError) -> (Finding?, PreviousData?) in
            if let obstacle = RestoreWorkspace(layout).replacementObstacle { return (obstacle, nil) }
            guard let shortage = try StagedBaseBackup.spaceShortage(in: layout) else { return (nil, nil) }
            guard request.target == nil, let timeline = request.timeline,
                let previous = try PreviousData.all(in: layout).first(where: { $0.isNamed(after: timeline) }),
                try StagedBaseBackup.spaceShortage(in: layout, replacing: previous.path) == nil
            else { return (shortage, nil) }
            return (nil, previous)
        }
    }

    var finding: Finding {
        if let obstacle { return Finding(.notice, "will stay stopped after the restore: \(obstacle.text)") }
        let step = "take a base backup of the restored primary, and keep the current data"
        guard let dataToDelete else { return Finding(.ok, step) }
        return Finding(.notice, "delete \"\(dataToDelete.path)\" after the switch for lack of space, \(step)")
    }
}
