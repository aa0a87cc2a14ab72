// Creates and removes `DATA_DIR.restore`, whose marker also permits the deletion of the staged data. All functions block.

import PatroniClusterModel
import PatroniMajorUpgrade
import PatroniPlatform
import PatroniPostgres
import SystemPackage

struct RestoreWorkspace: Sendable {
    private let layout: UpgradeLayout
    private var marker: OwnershipMarker { OwnershipMarker(of: layout.workspace.path) }

    init(_ layout: UpgradeLayout) { self.layout = layout }

    var isOwned: Bool { marker.exists }

    /// Throws if an operator's directory has a name that the restore requires.
    func requireOwnedOrUnused() throws(BackupError) {
        if isOwned { return }
        try marker.requireOwnedOrUnused()
        let staged = layout.newClusterStagingDirectory
        try OwnershipMarker(of: staged, in: layout.workspace.path).requireOwnedOrUnused()
        for location in (try? layout.externalDirectories(.tablespace)) ?? [] {
            try OwnershipMarker(of: location.appending(staged.fileName)).requireOwnedOrUnused()
        }
    }

    /// Why the data directory cannot be replaced, or nil.
    var replacementObstacle: Finding? {
        do throws(BackupError) { try requireOwnedOrUnused() } catch { return error.finding }
        return layout.blockers(version: nil).first
    }

    func create() throws(BackupError) {
        try requireOwnedOrUnused()
        do throws(FileError) {
            try FileTree.create(layout.workspace.path)
            try marker.create()
            try layout.workspace.create()
        } catch { throw BackupError("\(error)") }
    }

    func remove() throws(FileError) {
        if isOwned { try layout.workspace.remove(deletingLast: marker.path) }
    }
}
