// Fetches the WAL that a replica's copies of logical slots require, and that is older than the replica's base backup.

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// The primary retains that WAL for its own slot, for as long as a transaction is open or the consumer lags. The transfer
/// runs in the background, so it never delays a promotion. It proceeds from the newest segment to the oldest, so that
/// the replica's WAL has no gap at any time, and an interrupted transfer loses at most one segment.
@PostgresActor
final class SlotWALFetcher {
    /// PostgreSQL removes files with this prefix after a crash.
    private static let temporaryName = "xlogtemp.patroni"
    /// The limit for each request, and not for the transfer.
    private static let timeout = Duration.seconds(60)
    private static let segmentsQuery = """
        SELECT name, pg_catalog.pg_size_bytes(pg_catalog.current_setting('wal_segment_size')) AS size
        FROM pg_catalog.pg_ls_dir('pg_wal', true, false) AS name
        WHERE name ~ '^[0-9A-F]{24}$' AND NOT pg_catalog.pg_is_in_recovery()
        """

    private let tracker: PostmasterTracker
    private let changes: AsyncStream<Void>.Continuation
    private let time: any TimeSource
    private let log: Logger
    private var task: Task<Void, Never>?
    /// Why the last transfer has failed, or nil if it has not.
    private(set) var failure: String?

    init(_ base: BaseComponents) {
        (tracker, changes, time, log) = (base.tracker, base.cycleTrigger, base.time, base.log)
    }

    /// Starts a transfer unless one is running. `missing` ends at the replica's oldest segment.
    func fetch(_ missing: Range<LSN>, from leader: Endpoint, for server: LocalServer) {
        guard task == nil else { return }
        task = Task {
            let earlier = failure
            do throws(JobFailure) {
                try await transfer(missing, from: leader, for: server)
                failure = nil
            } catch { failure = Task.isCancelled ? nil : "\(error)" }
            if let failure, earlier == nil { log.warning("could not fetch the WAL for logical slots: \(failure)") }
            task = nil
            if failure == nil || earlier == nil { changes.yield() }
        }
    }

    func cancel() {
        task?.cancel()
        failure = nil
    }

    private func transfer(_ missing: Range<LSN>, from leader: Endpoint, for server: LocalServer)
        async throws(JobFailure)
    {
        let connection: SQLConnection
        do throws(SQLError) {
            let source = server.connection(toLeader: ServerAddress(leader), as: server.rewindUser)
            connection = try await SQLConnection.open(source, by: time.now + Self.timeout, time: time)
        } catch { throw JobFailure("\(error)") }
        let result = await Result.of { () async throws(JobFailure) in
            try await transfer(missing, over: connection, into: server.files.walDirectory)
        }
        await connection.close()
        try result.get()
    }

    private func transfer(_ missing: Range<LSN>, over connection: SQLConnection, into directory: FilePath)
        async throws(JobFailure)
    {
        let rows: [SQLRow]
        do throws(SQLError) {
            rows = try await connection.query(Self.segmentsQuery, by: time.now + Self.timeout)
        } catch { throw JobFailure("\(error)") }
        guard let size = rows.first?.int("size").map(UInt64.init), size > 0 else {
            throw JobFailure("the leader is not a primary")
        }
        let (first, end) = (missing.lowerBound.rawValue / size * size, missing.upperBound.rawValue)
        let names = Dictionary(grouping: rows.compactMap { $0["name"] }) { LSN(startOfSegment: $0, size: size) }
        guard names[LSN(first)] != nil else { throw JobFailure("the primary has removed it") }
        guard let space = await offPool({ try? FileSystemSpace.at(directory) }),
            space.availableBytes / 2 > end - first
        else { throw JobFailure("it would take more than half of the free space in \"\(directory)\"") }
        log.info("fetching \(ByteCount(Int64(end - first))) of WAL from the primary for logical slots")
        let (postmaster, temporary) = (tracker.postmaster?.pid, directory.appending(Self.temporaryName))
        for start in stride(from: first, to: end, by: Int(size)).reversed().map({ LSN($0) }) {
            var isFound = false
            // A promotion leaves the same segment under two timelines.
            for name in names[start]?.sorted(by: >) ?? [] {
                // A rewind or a rebuild might be replacing the directory.
                guard tracker.isRunning, tracker.postmaster?.pid == postmaster, !Task.isCancelled else { return }
                let result = await Result.of { () async throws(JobFailure) in
                    guard try await download(name, at: start, size: size, to: temporary, over: connection) else {
                        return
                    }
                    try await install(temporary, as: name)
                    isFound = true
                }
                await offPool { try? DurableFile.remove(temporary) }
                try result.get()
            }
            guard isFound else { throw JobFailure("the primary has removed it") }
        }
    }

    /// Returns false if the file has been removed, or is a recycled file that never held this segment.
    private func download(
        _ name: String, at start: LSN, size: UInt64, to file: FilePath, over connection: SQLConnection
    )
        async throws(JobFailure) -> Bool
    {
        guard try await connection.download("pg_wal/\(name)", to: file, timeout: Self.timeout, time: time) == Int(size)
        else { return false }
        let field = WALRange.addressField
        let address = try await runFileOperation { () throws(FileError) in
            try FileReading.readRange(of: file, from: field.offset, count: field.count)
        }
        return WALRange(start: start, count: 0).isInFile(withAddress: address, segmentSize: size)
    }

    /// Without the status file, PostgreSQL would archive the segment again after a promotion.
    private func install(_ file: FilePath, as name: String) async throws(JobFailure) {
        try await runFileOperation { () throws(FileError) in
            let directory = file.parent
            try DurableFile.sync(file)
            try AtomicFile.write(
                directory.appending("archive_status/\(name).done"), "", mode: GroupAccess.fileMode(in: directory))
            try DurableFile.move(file, to: directory.appending(name))
        }
    }
}
