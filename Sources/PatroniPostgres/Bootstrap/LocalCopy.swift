// The identity and the extent of the local data, which a source must match before that data is deleted.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct LocalCopy: Sendable {
    private let control: ControlData
    private let dataDirectory: FilePath

    var systemIdentifier: SystemIdentifier { control.systemIdentifier }

    /// Returns nil if the control file is missing or corrupt. Throws if the data cannot be read, because it might be intact.
    static func read(with reader: ControlDataReader, by deadline: Moment, time: any TimeSource)
        async throws(ControlDataError) -> LocalCopy?
    {
        switch await reader.inspect(by: deadline) {
        case .initialized(let control): return LocalCopy(control: control, dataDirectory: reader.dataDirectory)
        case .inaccessible(let reason): throw ControlDataError(reason)
        case .systemIdentifierUnreadable where time.now >= deadline: throw timeout(reading: reader.dataDirectory)
        case .systemIdentifierUnreadable, .empty: return nil
        }
    }

    /// Scans the WAL from the last checkpoint, which can take long.
    func endOfWAL(by deadline: Moment, time: any TimeSource) async throws(ControlDataError) -> LSN {
        let (checkpoint, timeline) = (control.checkpoint ?? .zero, control.timeline ?? Timeline(1))
        let wal = dataDirectory.appending("pg_wal")
        let end = await offPool(by: deadline, time: time) {
            // Without readable WAL, the checkpoint record is known to end after its first byte.
            UnreplayedWALScanner.findEnd(in: wal, from: checkpoint, on: timeline) ?? LSN(checkpoint.rawValue + 1)
        }
        guard let end else { throw Self.timeout(reading: dataDirectory) }
        return max(end, control.minimumRecoveryEnd ?? .zero)
    }

    private static func timeout(reading directory: FilePath) -> ControlDataError {
        ControlDataError("timed out reading data directory \"\(directory)\"")
    }
}
