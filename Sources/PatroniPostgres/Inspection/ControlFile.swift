// The layout of global/pg_control for PostgreSQL 13 to 19 on little-endian 64-bit platforms.

import PatroniClusterModel
import PatroniWAL

/// Parses the binary control file.
enum ControlFile {
    enum ParseError: Error, Sendable, Hashable {
        case file(String)
        case unknownVersion(UInt32)
        case wrongChecksum
        case malformed
    }

    /// The offsets of the fields that are the same in all versions.
    private enum Offset {
        static let systemIdentifier = 0
        static let version = 8
        static let state = 16
        static let checkpoint = 32
        static let checkpointTimeline = 48
    }

    /// The offsets of the fields that differ between versions.
    private struct Layout {
        var minimumRecoveryEnd = 136
        var minimumRecoveryTimeline: Int { minimumRecoveryEnd + 8 }
        var backupStart: Int { minimumRecoveryEnd + 16 }
        var walLogHints = 176
        var dataChecksums = 252
        /// The offset of the CRC, which covers all preceding bytes.
        var checksum: Int
    }

    /// The layouts, keyed by `pg_control_version`. Other versions are read with pg_controldata.
    private static let layouts: [UInt32: Layout] = [
        1300: Layout(checksum: 288), 1700: Layout(checksum: 288), 1800: Layout(checksum: 292),
        1905: Layout(minimumRecoveryEnd: 144, walLogHints: 184, dataChecksums: 268, checksum: 308),
    ]

    /// The values of PostgreSQL's `DBState` enum, in order.
    private static let states: [ControlState] = [
        .startingUp, .shutDown, .shutDownInRecovery, .shuttingDown, .inCrashRecovery, .inArchiveRecovery, .inProduction,
    ]

    static func parse(_ bytes: [UInt8]) -> Result<ControlData, ParseError> {
        guard bytes.count >= 296 else { return .failure(.malformed) }
        let version = UInt32(truncatingIfNeeded: littleEndianInteger(in: bytes, offset: Offset.version, byteCount: 4))
        guard let layout = layouts[version] else { return .failure(.unknownVersion(version)) }
        guard bytes.count >= layout.checksum + 4 else { return .failure(.malformed) }
        guard
            UInt64(WALChecksum.of(bytes, count: layout.checksum))
                == littleEndianInteger(in: bytes, offset: layout.checksum, byteCount: 4)
        else {
            return .failure(.wrongChecksum)
        }
        let state = Int(littleEndianInteger(in: bytes, offset: Offset.state, byteCount: 4))
        guard states.indices.contains(state),
            let identifier = SystemIdentifier(
                String(littleEndianInteger(in: bytes, offset: Offset.systemIdentifier, byteCount: 8)))
        else { return .failure(.malformed) }
        func timeline(_ offset: Int) -> Timeline? {
            Timeline(number: Int64(littleEndianInteger(in: bytes, offset: offset, byteCount: 4)))
        }
        var control = ControlData(
            systemIdentifier: identifier, state: states[state], timeline: timeline(Offset.checkpointTimeline),
            checkpoint: LSN(littleEndianInteger(in: bytes, offset: Offset.checkpoint, byteCount: 8)),
            minimumRecoveryEnd: LSN(
                littleEndianInteger(in: bytes, offset: layout.minimumRecoveryEnd, byteCount: 8)),
            minimumRecoveryTimeline: timeline(layout.minimumRecoveryTimeline),
            allowsRewind: bytes[layout.walLogHints] != 0
                || littleEndianInteger(in: bytes, offset: layout.dataChecksums, byteCount: 4) != 0)
        let backupStart = littleEndianInteger(in: bytes, offset: layout.backupStart, byteCount: 8)
        control.backupStart = backupStart == 0 ? nil : LSN(backupStart)
        return .success(control)
    }

    private static func littleEndianInteger(in bytes: [UInt8], offset: Int, byteCount count: Int) -> UInt64 {
        bytes[offset..<offset + count].reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }
}
