// Finds the transactions that only this server committed, and preserves their WAL before the server is rewound or
// reinitialized.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import PatroniWAL
import SystemPackage

/// Preserves lost WAL. A failure is reported in the `problems` of the returned record.
package struct DivergedWALPreserver: Sendable {
    let server: LocalServer
    let logger: Logger
    let time: any TimeSource
    /// The time limit for scanning the WAL. The limit does not apply to copying the segment files.
    var readTimeout: Duration = .seconds(60)

    package init(server: LocalServer, logger: Logger, time: any TimeSource, timeout: Duration = .seconds(60)) {
        self.server = server
        self.logger = logger
        self.time = time
        self.readTimeout = timeout
    }

    private var repository: LostWALRepository {
        LostWALRepository(
            data: server.files.dataDirectory, wal: server.files.walDirectory,
            directory: server.settings.lostWAL.directory)
    }

    /// Analyzes and preserves the WAL that the local server wrote after it diverged at `fork`. Table names are looked
    /// up on `catalogServer`. The local server must be stopped.
    package func preserveWAL(after fork: DivergencePoint, catalogServer: ConnectionString) async -> DivergedWAL {
        var divergedWAL = DivergedWAL(
            member: server.name, discardedAt: time.wallTime, commonTimeline: fork.timeline, forkLSN: fork.lsn)
        divergedWAL.systemIdentifier = fork.systemIdentifier
        divergedWAL.timelines = fork.localTimelines
        divergedWAL.postgresMajorVersion = server.version / 10000
        divergedWAL.isReadToEnd = false
        let label = server.files.dataDirectory.appending("backup_label.old")
        divergedWAL.isFromBaseBackup = await offPool { FileReading.exists(label) }
        let found: ScanResult
        do throws(WALReadError) { found = try await scan(fork) } catch {
            divergedWAL.problems.append("could not read the WAL after \(fork.lsn): \(error)")
            return await write(divergedWAL, nil)
        }
        divergedWAL.endLSN = found.rows.endOfWAL
        divergedWAL.problems += found.problems
        divergedWAL.isReadToEnd = found.problems.isEmpty
        if found.rows.mightMissEarlierChanges {
            divergedWAL.problems.append(
                """
                the number of lost rows might be underreported for transactions that began before LSN \
                \(found.startLSN)
                """)
        }
        var rows = found.rows
        var tables: CatalogSnapshotFiles?
        if !rows.isEmpty {
            let known = await TableNames.fetch(catalogServer, for: rows, by: time.now + .seconds(10), time: time)
            divergedWAL.problems += known.problems
            divergedWAL.hasTableNames = known.problems.isEmpty
            // Count the rows again if the name lookup revealed rewritten system catalogs, because the first scan
            // mistook their files for user tables.
            let catalogFiles = known.rewrittenCatalogFiles
            if !catalogFiles.isEmpty, let better = try? await scan(fork, catalogFiles: catalogFiles) {
                rows = better.rows
            }
            divergedWAL.lossSummary = LossSummary(rows, known)
            tables = CatalogSnapshotFiles(known.catalog)
        } else if found.problems.isEmpty {
            divergedWAL.lossSummary = LossSummary()
        }
        // Copy the WAL unless a complete scan has shown that no transaction was lost.
        return await write(divergedWAL, divergedWAL.lossSummary?.isEmpty == true ? nil : found, tables)
    }

    /// Stores a record stating that no transactions were lost, for a primary of timeline 1 that restarted and was
    /// promoted again. Does nothing if the timeline history does not match that case.
    func recordLosslessRestart() async {
        let wal = server.files.walDirectory
        guard let rows = await offPool({ HistoryFile.newest(in: wal)?.history.rows }), let first = rows.first,
            first.timeline == Timeline(1), rows.last?.switchpoint == first.switchpoint
        else { return }
        var divergedWAL = DivergedWAL(
            member: server.name, discardedAt: time.wallTime, commonTimeline: first.timeline, forkLSN: first.switchpoint)
        (divergedWAL.endLSN, divergedWAL.lossSummary, divergedWAL.isReadToEnd) = (
            first.switchpoint, LossSummary(), true
        )
        _ = await write(divergedWAL, nil)
    }

    /// Completes stored records of diverged WAL that lack table names or table definitions. These are missing if the
    /// lookup on the leader failed or if an earlier release wrote the record. `names` is the connection string of the
    /// local server, which must have rejoined the cluster.
    func resolveMissingTableNames(using names: ConnectionString) async {
        let kept = repository
        let pending = await offPool {
            kept.storedRecords().filter { directory, divergedWAL in
                guard divergedWAL.preservedWALDirectory != nil, divergedWAL.lossSummary != nil else { return false }
                return !divergedWAL.hasTableNames
                    || !FileReading.exists(directory.appending(CatalogSnapshotFiles.catalogFile))
            }
        }
        for (directory, divergedWAL) in pending {
            let (timeout, time) = (readTimeout, time)
            let found = await offPool { () -> CommittedChangesSummary? in
                guard let wal = try? WALDirectory(directory, timelines: divergedWAL.timelines),
                    let begin = divergedWAL.preservedStartLSN
                else {
                    return nil
                }
                let reading = DivergedWALScanner(
                    wal: wal, divergenceLSN: divergedWAL.forkLSN, deadline: time.now + timeout, time: time)
                return try? reading.countRows(from: begin).rows
            }
            guard let found else { continue }
            let known = await TableNames.fetch(names, for: found, by: time.now + .seconds(10), time: time)
            guard known.problems.isEmpty else { continue }
            let tables = CatalogSnapshotFiles(known.catalog)
            if divergedWAL.hasTableNames {
                await offPool { () -> Void in try? tables.write(in: directory, keepsLegacy: true) }
                continue
            }
            var divergedWAL = divergedWAL
            divergedWAL.problems.removeAll { $0.hasPrefix(TableNames.lookupFailureMessagePrefix) }
            (divergedWAL.lossSummary, divergedWAL.hasTableNames) = (LossSummary(found, known), true)
            let named = divergedWAL
            await offPool { () -> Void in
                try? LostWALRepository.replaceMetadata(named, tableDefinitions: tables, in: directory)
            }
        }
    }

    private struct ScanResult: Sendable {
        var wal: WALDirectory
        var startLSN: LSN
        var rows: CommittedChangesSummary
        var problems: [String]
        private(set) var isShortened = false

        /// The segment files and their lengths. The last segment is copied only up to the last written page.
        var segmentsToCopy: [(name: String, count: Int)] {
            let end = rows.endOfWAL
            let (first, last) = (wal.segment(of: startLSN), wal.segment(of: LSN(max(end.rawValue, 1) - 1)))
            guard first <= last else { return [] }
            let page = wal.header.pageSize
            return (first...last).compactMap { segment in
                guard let name = wal.fileName(of: segment) else { return nil }
                let rest = (end.rawValue - wal.start(of: segment).rawValue + page - 1) / page * page
                return (name, Int(min(wal.segmentSize, segment == last ? rest : wal.segmentSize)))
            }
        }

        /// If the copy does not fit, omits the oldest WAL before `fork`, which the leader has too. A part of that WAL does not
        /// displace the WAL of an earlier failover. This call blocks.
        mutating func shortenToFit(_ limit: Int, in place: FilePath, of repository: LostWALRepository, fork: LSN) {
            func fits(_ limit: Int) -> Bool {
                spaceProblem(for: segmentsToCopy.reduce(0) { $0 + $1.count }, in: place, limit: limit) == nil
            }
            if fits(limit) { return }
            let unused = limit - repository.usedBytes
            while wal.segment(of: startLSN) < wal.segment(of: fork), !fits(unused) {
                (startLSN, isShortened) = (wal.start(of: wal.segment(of: startLSN) + 1), true)
            }
        }
    }

    private func scan(_ fork: DivergencePoint, catalogFiles: Set<RelationFile> = []) async throws(WALReadError)
        -> ScanResult
    {
        let (path, deadline, time, permission) = (
            server.files.walDirectory, time.now + readTimeout, time, JobToken.current
        )
        return try await offPool { () throws(WALReadError) -> ScanResult in
            let wal = try WALDirectory(path, timelines: fork.localTimelines)
            let reading = DivergedWALScanner(
                wal: wal, divergenceLSN: fork.lsn, minimumEndLSN: fork.minimumLocalWALEnd, deadline: deadline,
                time: time,
                jobToken: permission)
            guard reading.mightHaveDivergedTransactions() else {
                var nothing = CommittedChangesSummary()
                nothing.endOfWAL = fork.lsn
                return ScanResult(wal: wal, startLSN: fork.lsn, rows: nothing, problems: [])
            }
            let begin = reading.findScanStart()
            let (rows, problems) = try reading.countRows(from: begin, catalogFiles: catalogFiles)
            return ScanResult(wal: wal, startLSN: begin, rows: rows, problems: problems)
        }
    }

    // MARK: Storage

    /// Stores the record of the diverged WAL and copies its segments. `found` is the result of scanning the WAL, or nil
    /// if there is no WAL worth preserving.
    private func write(_ divergedWAL: DivergedWAL, _ found: ScanResult?, _ tables: CatalogSnapshotFiles? = nil) async
        -> DivergedWAL
    {
        let (kept, settings, time, logger) = (repository, server.settings.lostWAL, time, logger)
        let permission = JobToken.current
        return await offPool { () -> DivergedWAL in
            var divergedWAL = divergedWAL
            if let known = kept.storedRecords().first(where: { $0.tail.isSame(as: divergedWAL) })?.tail,
                known.isAtLeastAsComplete(as: divergedWAL)
            {
                guard known.preservedWALDirectory == nil, found != nil, known.endLSN == divergedWAL.endLSN else {
                    return known
                }
                // Another attempt to copy the WAL replaces the record.
                divergedWAL.discardedAt = known.discardedAt
            }
            do throws(FileError) {
                let place = try kept.prepareWritableRoot()
                var found = found
                found?.shortenToFit(settings.maximumTotalSize, in: place, of: kept, fork: divergedWAL.forkLSN)
                var files = found?.segmentsToCopy ?? []
                let size = files.reduce(0) { $0 + $1.count }
                if let problem = Self.spaceProblem(for: size, in: place, limit: settings.maximumTotalSize) {
                    divergedWAL.problems.append("could not save the diverged WAL: \(problem)")
                    files = []
                }
                for line in kept.enforceRetention(
                    sizeLimit: settings.maximumTotalSize, days: settings.retentionDays,
                    reservingBytes: files.isEmpty ? 0 : size, now: time.wallTime)
                {
                    logger.info("lost WAL retention: \(line)")
                }
                if let found, !files.isEmpty {
                    divergedWAL.preservedStartLSN = found.startLSN
                    if found.isShortened {
                        divergedWAL.problems.append(
                            "the WAL before LSN \(found.startLSN) was not saved, because it does not fit")
                    }
                }
                do throws(FileError) {
                    return try kept.save(
                        divergedWAL, tableDefinitions: tables, in: place, copying: files, from: found?.wal.path ?? "",
                        jobToken: permission)
                } catch {
                    divergedWAL.problems.append("could not save the diverged WAL: \(error)")
                    divergedWAL.preservedStartLSN = nil
                    return try kept.save(
                        divergedWAL, tableDefinitions: nil, in: place, copying: [], from: "", jobToken: permission)
                }
            } catch {
                divergedWAL.problems.append(
                    """
                    could not save the diverged WAL or its summary: \(error). HINT: Set \
                    "postgresql.lost_wal.directory" to a writable directory.
                    """
                )
                divergedWAL.isPersisted = false
                return divergedWAL
            }
        }
    }

    /// Returns the reason why another `size` bytes cannot be stored. At least half of the free space is left for PostgreSQL.
    private static func spaceProblem(for size: Int, in place: FilePath, limit: Int) -> String? {
        if size == 0 { return nil }
        if size > limit { return "its size (\(size) bytes) exceeds postgresql.lost_wal.size (\(limit) bytes)" }
        guard let space = try? FileSystemSpace.at(place) else { return nil }
        return space.availableBytes < UInt64(size) * 2
            ? "not enough disk space in \"\(place)\"" : nil
    }
}

extension DivergedWAL {
    /// Returns whether this record has at least as much information as `other`, which comes from a later scan of the
    /// same diverged WAL.
    fileprivate func isAtLeastAsComplete(as other: DivergedWAL) -> Bool {
        guard lossSummary != nil else { return other.lossSummary == nil }
        if other.lossSummary == nil { return true }
        if isReadToEnd != true, other.isReadToEnd == true { return false }
        return (endLSN ?? .zero) >= (other.endLSN ?? .zero)
            && (preservedWALDirectory != nil || lossSummary?.isEmpty == true || other.lossSummary?.isEmpty == false)
    }
}
