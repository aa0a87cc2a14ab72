// Finds out whether a cleanly stopped primary should continue its timeline.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Examines the data directory and the archive once for each clean shutdown. A start as a replica resets every relation that
/// has an init fork. But only that start replays the archive, and the DCS can have been restored together with the data.
@PostgresActor
final class CleanShutdownExaminer {
    private let instance: LocalInstance
    private let time: any TimeSource
    private var examination: (checkpoint: LSN?, shouldContinue: PendingValue<Bool>)?

    init(_ base: BaseComponents) { (instance, time) = (base.instance, base.time) }

    /// Returns nil if the server has to start as a replica.
    func continuation(after control: ControlData, by deadline: Moment) async -> TimelineContinuation? {
        if examination?.checkpoint != control.checkpoint {
            let (result, data) = (PendingValue<Bool>(), instance.settings.dataDirectory)
            examination = (control.checkpoint, result)
            Task {
                let isWorthwhile = await offPool { DatabaseDirectories.mightHaveUnloggedRelations(in: data) }
                result.resolve(isWorthwhile ? await archiveLacksLaterWAL(than: control) : false)
            }
        }
        guard let shouldContinue = await examination?.shouldContinue.value(by: deadline, time: time) else {
            return .undecided
        }
        return shouldContinue ? .desirable : nil
    }

    /// PostgreSQL writes the shutdown checkpoint to a new segment, which it archives only after a later start.
    private func archiveLacksLaterWAL(than control: ControlData) async -> Bool {
        let deadline = time.now + .seconds(60)
        guard let server = try? await instance.server(), let timeline = control.timeline else { return false }
        guard let command = server.restoreCommand else {
            return
                switch await OfflineSettingsReader(files: server.files, binaries: instance.binaries).archiveMethod(
                    by: deadline)
            {
            case .off: true
            case .command(let command): !ArchiveCommand.canStoreFiles(command)
            case .libraryOrUnconfigured, .unknown: false
            }
        }
        guard let segment = await instance.controlDataReader.lastCheckpointSegment(by: deadline) else { return false }
        for name in [HistoryFile.path(of: timeline.next, in: "").fileName, segment] {
            let exists = await instance.binaries.isArchived(
                name, using: command, in: server.files.dataDirectory, as: .archivedSegment, by: deadline)
            if exists != false { return false }
        }
        return true
    }
}
