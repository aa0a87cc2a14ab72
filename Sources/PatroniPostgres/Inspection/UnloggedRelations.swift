// Finds out whether a stopped server has unlogged tables or sequences.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Lists the database directories once for each clean shutdown. A start as a replica resets every relation that has an init
/// fork.
@PostgresActor
final class UnloggedRelations {
    private var search: (checkpoint: LSN?, areAbsent: PendingValue<Bool>)?

    /// Returns false if the directories cannot be listed. This call blocks.
    nonisolated static func areAbsent(in data: FilePath) -> Bool {
        func entries(_ directory: FilePath) throws(FileError) -> [FilePath] {
            try FileReading.kind(directory) == .file
                ? [] : FileReading.entryNames(in: directory).map(directory.appending)
        }
        do {
            // A tablespace has one directory for each major version.
            let roots =
                try [data.appending("base")]
                + entries(data.appending("pg_tblspc")).flatMap(entries)
                .filter { $0.fileName.hasPrefix("PG_") }
            return try !roots.flatMap(entries).contains { try entries($0).contains { $0.fileName.hasSuffix("_init") } }
        } catch { return false }
    }

    /// Returns whether a primary that was shut down cleanly is known by the deadline to have no unlogged relation.
    func areAbsent(in data: FilePath, _ control: ControlData, by deadline: Moment, time: any TimeSource) async -> Bool {
        if search?.checkpoint != control.checkpoint {
            let result = PendingValue<Bool>()
            search = (control.checkpoint, result)
            Task { result.resolve(await offPool { Self.areAbsent(in: data) }) }
        }
        return await search?.areAbsent.value(by: deadline, time: time) == true
    }
}
