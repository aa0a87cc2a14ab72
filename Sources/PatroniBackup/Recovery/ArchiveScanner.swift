// Reads archived WAL segments to find the records that matter for a recovery target.

import PatroniClusterModel
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import PatroniWAL
import PatroniWALRecovery
import SystemPackage

struct WALEvent: Sendable, Hashable {
    enum Kind: Sendable, Hashable {
        /// A commit, an abort or PREPARE TRANSACTION. `committed` has the IDs of a commit and of its subtransactions.
        case transactionEnd(WallTime, committed: [UInt32])
        case restorePoint(String, WallTime)
        /// The first record after a standby was promoted.
        case promotion(WallTime)
        /// A server has started with other limits. Only a ``RecoveryServer`` has no WAL senders.
        case parameterChange(walSenders: Int32)
        case tablespaceCreation(FilePath)
        /// The last complete record of the segment.
        case lastRecord
    }

    var lsn: LSN
    var kind: Kind

    var transactionTime: WallTime? { if case .transactionEnd(let time, _) = kind { time } else { nil } }
}

/// Downloads segments into the workspace, and keeps at most two of them.
struct ArchiveScanner: Sendable {
    private let repository: PgBackRest
    private let workspace: RecoveryWorkspace
    /// A directory whose control file belongs to the archive. pgBackRest selects the archive by that file.
    private let controlDirectory: FilePath
    private var downloaded: Set<WALSegmentName> = []
    private var directory: FilePath { Self.directory(in: workspace) }

    static func directory(in workspace: RecoveryWorkspace) -> FilePath { workspace.path.appending("scan") }

    /// `dataDirectory` is a data directory of `database`, or nil if this host has none.
    init(
        _ repository: PgBackRest, _ database: StanzaInfo.Database, dataDirectory: FilePath?,
        in workspace: RecoveryWorkspace
    ) async throws(BackupError) {
        (self.repository, self.workspace) = (repository, workspace)
        controlDirectory = dataDirectory ?? Self.directory(in: workspace).appending("control")
        try await workspace.create()
        try await workspace.shell(#"rm -rf -- "$1"; mkdir -p -- "$1""#, [directory.string])
        if dataDirectory == nil { try await createControlFile(for: database) }
    }

    /// Creates an empty cluster and gives it the system identifier of `database`. That cluster is never started.
    private func createControlFile(for database: StanzaInfo.Database) async throws(BackupError) {
        let file = controlDirectory.appending("global/pg_control")
        try await workspace.shell(
            #""$1" --no-sync --auth=reject -D "$2""#, [workspace.binaries.path(.initdb), controlDirectory.string])
        var bytes = await offPool { (try? FileReading.bytes(file)) ?? [] }
        func littleEndian(_ number: some FixedWidthInteger) -> [UInt8] {
            (0..<number.bitWidth / 8).map { UInt8(truncatingIfNeeded: number >> ($0 * 8)) }
        }
        // The checksum follows the bytes that it covers. Its offset depends on the version.
        let offset = stride(from: 8, to: min(512, bytes.count - 4), by: 4).first {
            bytes[$0..<$0 + 4].elementsEqual(littleEndian(WALChecksum.of(bytes, count: $0)))
        }
        guard let offset, let identifier = UInt64(database.systemIdentifier) else {
            throw BackupError("could not parse control file \"\(file)\"")
        }
        bytes.replaceSubrange(0..<8, with: littleEndian(identifier))
        bytes.replaceSubrange(offset..<offset + 4, with: littleEndian(WALChecksum.of(bytes, count: offset)))
        let escapes = bytes.map { "\\" + $0.zeroPadded(3, radix: 8) }.joined()
        try await workspace.shell(#"printf "$1" > "$2""#, [escapes, file.string])
    }

    mutating func header(of segment: WALSegmentName) async throws(BackupError) -> WALFileHeader {
        let file = try await download(segment)
        let bytes = await offPool { (try? FileReading.readRange(of: file, from: 0, count: WALFileHeader.size)) ?? [] }
        do throws(WALReadError) { return try WALFileHeader(bytes) } catch {
            throw BackupError("could not read WAL segment \(segment) from the archive: \(error)")
        }
    }

    /// Returns the events whose records start in `segment`. The last record can continue in `next`.
    mutating func events(in segment: WALSegmentName, next: WALSegmentName?) async throws(BackupError) -> [WALEvent] {
        let segments = [segment, next].compactMap(\.self)
        for old in downloaded.subtracting(segments) { try await workspace.remove(file(for: old)) }
        downloaded.formIntersection(segments)
        let header = try await header(of: segment)
        var files: [FilePath] = []
        for name in segments { files.append(try await download(name)) }
        let source = SegmentFiles(header: header, files: files)
        return await offPool { source.events() }
    }

    private func file(for segment: WALSegmentName) -> FilePath { directory.appending(segment.description) }

    private mutating func download(_ segment: WALSegmentName) async throws(BackupError) -> FilePath {
        if !downloaded.contains(segment) {
            try await repository.run(
                "archive-get", ["--pg1-path=\(controlDirectory)", segment.description, file(for: segment).string])
            downloaded.insert(segment)
        }
        return file(for: segment)
    }
}

/// Consecutive segment files. All functions block.
struct SegmentFiles: WALSource, Sendable {
    /// The header of the first file.
    let header: WALFileHeader
    let files: [FilePath]

    private static let tablespaceResourceManager: UInt8 = 5
    /// The start of PostgreSQL's timestamps, 2000-01-01.
    private static let epoch = WallTime(secondsSince1970: 946_684_800)

    func bytes(from position: LSN, count: Int) -> [UInt8] {
        let (index, offset) = (position.rawValue &- header.startLSN.rawValue)
            .quotientAndRemainder(dividingBy: header.segmentSize)
        guard index < files.count else { return [] }
        return (try? FileReading.readRange(of: files[Int(index)], from: Int(offset), count: count)) ?? []
    }

    func events() -> [WALEvent] {
        guard var reader = WALReader(header, self, firstAfter: header.startLSN) else { return [] }
        var (events, last): ([WALEvent], WALEvent?) = ([], nil)
        while let record = reader.next(), record.startLSN.rawValue < header.startLSN.rawValue + header.segmentSize {
            if let kind = kind(of: record) { events.append(WALEvent(lsn: record.startLSN, kind: kind)) }
            last = WALEvent(lsn: record.startLSN, kind: .lastRecord)
        }
        return events + [last].compactMap(\.self)
    }

    private func kind(of record: WALRecord) -> WALEvent.Kind? {
        func data() -> ArraySlice<UInt8> { record.bytes[record.parts(header.format)?.mainData ?? 0..<0] }
        func text(at offset: Int) -> String {
            String(decoding: data().dropFirst(offset).prefix { $0 != 0 }, as: UTF8.self)
        }
        func time() -> WallTime {
            var cursor = ByteCursor(Array(data().prefix(8)))
            return WallTime(microseconds: Self.epoch.microseconds &+ cursor.next(Int64.self))
        }
        switch (record.resourceManager, record.info & 0xF0) {
        case (WALRecord.ResourceManagerID.xlog, 0x60):
            var cursor = ByteCursor(Array(data().dropFirst(8)))
            return .parameterChange(walSenders: cursor.next(Int32.self))
        case (WALRecord.ResourceManagerID.xlog, 0x70): return .restorePoint(text(at: 8), time())
        case (WALRecord.ResourceManagerID.xlog, 0x90): return .promotion(time())
        case (Self.tablespaceResourceManager, 0x00): return .tablespaceCreation(FilePath(text(at: 4)))
        default:
            return TransactionEndRecord(record, header.format).map {
                .transactionEnd($0.time, committed: $0.kind == .committed ? [$0.xid] + $0.subtransactions : [])
            }
        }
    }
}
