// Reads what a server has committed behind the place where the leader's history leaves its own. Blocking.

import PatroniClusterModel
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import PatroniWAL

struct TailReading: Sendable {
    let wal: WALFolder
    let fork: LSN
    /// The server's WAL is known to reach this far at least.
    var reached = LSN.zero
    /// The longest wait for the rows; the answer says what is left out.
    let deadline: Moment
    let time: any TimeSource
    /// A task that is called off has to end soon.
    var permission = Permission()

    private var isOver: Bool { permission.isCalledOff || time.now >= deadline }

    /// Where the WAL is known to end, from the control file and from the last valid record. Reading that stops earlier is incomplete.
    private func knownEnd() -> LSN { max(fork, reached, wal.endOfLastRecord(from: fork) ?? fork) }

    /// Returns false only if the WAL was read to its known end, and no transaction was committed or prepared after the fork.
    /// Much faster than counting rows.
    func mayHaveTransactions() -> Bool {
        var reader = WALReader(wal.header, wal, from: fork)
        while let record = reader.next() {
            if record.keepsTransaction(reader.format) || isOver { return true }
        }
        return reader.position < knownEnd()
    }

    /// Where to begin: as far before the fork as transactions reach that were open there. At most `limit` files more.
    func beginning(limit: Int = 64) -> LSN {
        var segment = wal.segment(of: fork)
        var oldest: UInt32?
        // Where so much is written that the notes are far apart, this is no reason to come back much later.
        let end = time.now + .seconds(15)
        for _ in 0..<limit where time.now < end {
            let (first, last) = running(in: segment)
            oldest = oldest ?? last?.oldest
            if let first, let oldest, !RunningTransactions.isBefore(oldest, first.next) { break }
            guard segment > 0, wal.file(of: segment - 1) != nil else { break }
            segment -= 1
        }
        return wal.start(of: segment)
    }

    /// The first and the last note of running transactions in one file, before the fork.
    private func running(in segment: UInt64) -> (first: RunningTransactions?, last: RunningTransactions?) {
        guard var reader = WALReader(wal.header, wal, firstAfter: wal.start(of: segment)) else { return (nil, nil) }
        let end = min(fork, wal.start(of: segment + 1))
        var (first, last): (RunningTransactions?, RunningTransactions?)
        while reader.position < end, !isOver, let record = reader.next() {
            guard let found = RunningTransactions(record, reader.format) else { continue }
            first = first ?? found
            last = found
        }
        return (first, last)
    }

    /// Counts the transactions after the fork, skipping WAL that cannot be read. `rows.end` is the known end of the WAL.
    ///
    /// - Parameter catalogue: Files of the system catalog that initdb did not create.
    /// - Returns: The counts, and the reasons why they might be too low.
    func rows(
        from begin: LSN, catalogue: Set<RelationFile> = []
    ) throws(WALProblem) -> (rows: CommittedRows, problems: [String]) {
        guard wal.file(of: wal.segment(of: fork)) != nil else { throw .missing(fork) }
        var reader = WALReader(wal.header, wal, firstAfter: begin) ?? WALReader(wal.header, wal, from: begin)
        var counter = CommitCounter(reader.format, from: fork, catalogue: catalogue)
        var problems: [String] = []
        let end = knownEnd()
        while reader.position < end {
            if isOver {
                problems.append("timed out reading the WAL at \(reader.position); it ends at \(end)")
                break
            }
            if let record = reader.next() {
                counter.take(record)
                continue
            }
            let gap = reader.position
            let resumes = reader.skipGap(before: end)
            if problems.isEmpty {
                problems.append("could not read the WAL at \(gap): it is damaged or missing, and ends at \(end)")
            }
            if !resumes { break }
        }
        return (counter.result(end: end), problems)
    }
}
