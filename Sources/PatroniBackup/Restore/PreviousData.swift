// The data directories that restores have replaced. All functions block.

import PatroniClusterModel
import PatroniConfiguration
import PatroniMajorUpgrade
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// A sibling of the data directory whose name ends in the timeline that it was on, such as `main-timeline-3`.
/// A directory without an ``OwnershipMarker`` is ignored.
struct PreviousData: Sendable, Hashable {
    let path: FilePath

    private static let infix = "-timeline-"

    /// Returns the directory that an undo to the end of `timeline` uses, or nil if this member has none.
    static func find(_ timeline: Timeline, in layout: UpgradeLayout) -> PreviousData? {
        let path = layout.sibling(infix + timeline.description)
        let isUsable = OwnershipMarker(of: path).exists && FileReading.exists(path.appending("global/pg_control"))
        return isUsable ? PreviousData(path: path) : nil
    }

    static func all(in layout: UpgradeLayout) throws(FileError) -> [PreviousData] {
        let (parent, prefix) = (layout.dataDirectory.parent, layout.dataDirectory.fileName + infix)
        return try FileReading.entryNames(in: parent).sorted().filter { name in
            let numbers = name.dropFirst(prefix.count).split(separator: "-", omittingEmptySubsequences: false)
            return name.hasPrefix(prefix) && numbers.count <= 2 && numbers.allSatisfy { UInt32($0) != nil }
                && (try? FileReading.kind(parent.appending(name), followsLinks: false)) == .directory
                && OwnershipMarker(of: parent.appending(name)).exists
        }.map { PreviousData(path: parent.appending($0)) }
    }

    /// Returns the name under which the data directory is kept when the restore to timeline `restored` replaces it.
    static func unusedName(for control: ControlData, replacedBy restored: Timeline, in layout: UpgradeLayout) -> String
    {
        // A replica's control file shows a new timeline only after a restartpoint, but its history file is there.
        let wal = layout.dataDirectory.appending("pg_wal")
        let followed = HistoryFile.timelines(in: wal).filter { timeline in
            !control.state.wasPrimary && timeline < restored
                && HistoryFile.read(timeline, in: wal).map { SkippedTimelines.isPlaceholder($0.history) } == false
        }
        let timeline = followed.reduce(control.newestTimeline ?? Timeline(1), max)
        return layout.unusedSibling(infix + timeline.description).fileName
    }

    /// Whether the data directory is only an old backup that a replica creation method has just restored, and a base backup
    /// can take its place.
    static func isExpendable(in layout: UpgradeLayout) -> Bool {
        let data = layout.dataDirectory
        return FileReading.exists(AgentFile.unconfirmedClone.path(in: data))
            && FileReading.exists(data.appending("backup_label"))
            && !FileReading.exists(data.appending("postmaster.opts"))
            && (try? all(in: layout))?.contains(where: \.hasTablespaceFiles) == false
    }

    func isNamed(after timeline: Timeline) -> Bool { path.fileName.hasSuffix(Self.infix + timeline.description) }

    var hasTablespaceFiles: Bool {
        ((try? StagedData.tablespaces(of: path)) ?? []).contains { FileReading.exists($0.path) }
    }

    /// A table file or directory that a program other than PostgreSQL has changed. Once a server has run on the
    /// directory, such changes can no longer be detected.
    var fileChangedSinceItWasKept: FilePath? {
        guard let kept = FileReading.modificationTime(OwnershipMarker(of: path).path),
            FileReading.modificationTime(path.appending("global/pg_control")) ?? kept <= kept
        else { return nil }
        func entries(_ directory: FilePath) -> [FilePath] {
            ((try? FileReading.entryNames(in: directory)) ?? []).map { directory.appending($0) }
        }
        let tablespaces = ((try? StagedData.tablespaces(of: path)) ?? []).flatMap { entries($0.path) }
        let databases = ([path.appending("base")] + tablespaces).flatMap(entries)
        // The tolerance covers the clocks of different file servers.
        return (databases + databases.flatMap(entries)).first {
            FileReading.modificationTime($0) ?? kept > kept + .seconds(2)
        }
    }

    var size: ByteCount {
        let directories = [path] + ((try? StagedData.tablespaces(of: path)) ?? []).map(\.path)
        return ByteCount(Int64(directories.reduce(0) { $0 + AuxiliaryFileCopier.size(of: $1) }))
    }

    /// Returns why the agent must not change the directory, or nil. An operator might have started a server on it.
    func usageObstacle(serverName: String) -> String? {
        switch PostmasterFile.read(path)?.pidStatus(in: path, programName: serverName) {
        case nil, .noProcess, .reusedByUnrelatedProcess: nil
        case .postmaster, .inconclusive: "a server is running on \"\(path)\". HINT: Stop that server."
        }
    }
}
