// The identity and the extent of the local data, which a source must match before that data is deleted.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct LocalCopy: Sendable {
    var systemIdentifier: SystemIdentifier
    var endOfWAL: LSN

    /// Returns nil if the control file is missing or corrupt. Throws if the data cannot be read, because it might be intact.
    static func read(with reader: ControlDataReader, by deadline: Moment, time: any TimeSource)
        async throws(ControlDataError) -> LocalCopy?
    {
        let timeout = ControlDataError("timed out reading data directory \"\(reader.dataDirectory)\"")
        let control: ControlData
        switch await reader.inspect(by: deadline) {
        case .initialized(let found): control = found
        case .inaccessible(let reason): throw ControlDataError(reason)
        case .systemIdentifierUnreadable where time.now >= deadline: throw timeout
        case .systemIdentifierUnreadable, .empty: return nil
        }
        let (checkpoint, timeline) = (control.checkpoint ?? .zero, control.timeline ?? Timeline(1))
        let wal = reader.dataDirectory.appending("pg_wal")
        let end = await offPool(by: deadline, time: time) {
            // Without readable WAL, the checkpoint record is known to end after its first byte.
            UnreplayedWALScanner.findEnd(in: wal, from: checkpoint, on: timeline) ?? LSN(checkpoint.rawValue + 1)
        }
        guard let end else { throw timeout }
        return LocalCopy(
            systemIdentifier: control.systemIdentifier, endOfWAL: max(end, control.minimumRecoveryEnd ?? .zero))
    }
}
