// Reads the transactions that a server committed after its history diverged from the leader's. All functions block.

import PatroniClusterModel
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import PatroniWAL

struct DivergedWALScanner: Sendable {
    let wal: WALDirectory
    let divergenceLSN: LSN
    /// A lower bound for the end of the server's WAL.
    var minimumEndLSN = LSN.zero
    /// The deadline for counting rows. If it passes, counting stops, and the result reports the LSN that was reached.
    let deadline: Moment
    let time: any TimeSource
    /// The cancellation token of the background job that runs the scan. It is polled so that a cancelled job stops
    /// promptly.
    var jobToken = JobToken()

    private var shouldStop: Bool { jobToken.isCancelled || time.now >= deadline }

    /// Returns the highest LSN that the WAL is known to reach, based on the control file and the last valid record. A
    /// scan that stops before this LSN is incomplete.
    private func knownEndOfWAL() -> LSN {
        max(divergenceLSN, minimumEndLSN, wal.endOfLastRecord(from: divergenceLSN) ?? divergenceLSN)
    }

    /// Returns whether a transaction might have been committed or prepared after the timelines diverged. The result is
    /// false only if the WAL was read to its known end without finding one. This check is much faster than counting
    /// rows.
    func mightHaveDivergedTransactions() -> Bool {
        var reader = WALReader(wal.header, wal, from: divergenceLSN)
        while let record = reader.next() {
            if record.commitsOrPrepares(reader.format) || shouldStop { return true }
        }
        return reader.position < knownEndOfWAL()
    }

    /// Returns the LSN at which to start reading, so that the scan covers the transactions that were still open when
    /// the timelines diverged. The LSN is at most `limit` segments before that point.
    func findScanStart(limit: Int = 64) -> LSN {
        var segment = wal.segment(of: divergenceLSN)
        var oldest: UInt32?
        // Limit the search to 15 seconds, so that the member can rejoin the cluster promptly. The search is slow under
        // heavy write load, when running-transactions records are far apart.
        let end = time.now + .seconds(15)
        for _ in 0..<limit where time.now < end {
            let (first, last) = runningTransactions(in: segment)
            oldest = oldest ?? last?.oldestRunningXID
            if let first, let oldest, !RunningTransactions.isXID(oldest, before: first.nextXID) { break }
            guard segment > 0, wal.fileName(of: segment - 1) != nil else { break }
            segment -= 1
        }
        return wal.start(of: segment)
    }

    /// Returns the first and last running-transactions records in a segment that precede the fork.
    private func runningTransactions(in segment: UInt64) -> (first: RunningTransactions?, last: RunningTransactions?) {
        guard var reader = WALReader(wal.header, wal, firstAfter: wal.start(of: segment)) else { return (nil, nil) }
        let end = min(divergenceLSN, wal.start(of: segment + 1))
        var (first, last): (RunningTransactions?, RunningTransactions?)
        while reader.position < end, !shouldStop, let record = reader.next() {
            guard let found = RunningTransactions(record, reader.format) else { continue }
            first = first ?? found
            last = found
        }
        return (first, last)
    }

    /// Counts the transactions committed after the timelines diverged and the rows that they changed. Unreadable WAL is
    /// skipped. `catalogFiles` lists the files of system catalogs that were rewritten after initdb.
    ///
    /// In the result, `problems` explains why the counts might be too low, and `rows.endOfWAL` is the known end of the
    /// WAL.
    func countRows(
        from begin: LSN, catalogFiles: Set<RelationFile> = []
    ) throws(WALReadError) -> (rows: CommittedChangesSummary, problems: [String]) {
        guard wal.fileName(of: wal.segment(of: divergenceLSN)) != nil else { throw .segmentMissing(divergenceLSN) }
        var reader = WALReader(wal.header, wal, firstAfter: begin) ?? WALReader(wal.header, wal, from: begin)
        var counter = CommitCounter(reader.format, from: divergenceLSN, rewrittenCatalogFiles: catalogFiles)
        var problems: [String] = []
        let end = knownEndOfWAL()
        while reader.position < end {
            if shouldStop {
                problems.append("timed out reading the WAL at \(reader.position) (expected end: \(end))")
                break
            }
            if let record = reader.next() {
                counter.process(record)
                continue
            }
            let gap = reader.position
            let resumes = reader.skipGap(before: end)
            if problems.isEmpty {
                problems.append("the WAL is corrupt or missing at \(gap) (expected end: \(end))")
            }
            if !resumes { break }
        }
        return (counter.result(end: end), problems)
    }
}
