// Combines the members' records of lost transactions and determines whether any records are missing.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// The members' records of diverged WAL, combined into one report of lost transactions.
struct LostTransactionReport {
    var history: [TimelineHistory.Row]
    var restores: [ClusterRestore.Switch] = []
    /// The start of the retention period for records of lost transactions. A missing record for an earlier failover
    /// causes no warning, unless that failover is the most recent one.
    var retentionPeriodStart = WallTime(microseconds: 0)
    /// If set, the report covers only this member.
    var memberFilter: String?
    /// If set, the report covers only the failover that ended this timeline.
    var timelineFilter: Timeline?
    private(set) var divergedWAL: [DivergedWAL] = []
    private(set) var responseCount = 0
    private(set) var errors: [String] = []

    enum Response {
        case divergedWAL([DivergedWAL])
        case error(String)
    }

    mutating func add(_ answer: Response) {
        switch answer {
        case .divergedWAL(let found):
            responseCount += 1
            divergedWAL = (divergedWAL + found.filter { timelineFilter == nil || $0.commonTimeline == timelineFilter })
                .sorted {
                    $0.discardedAt < $1.discardedAt
                }
        case .error(let text): errors.append(text)
        }
    }

    /// Marks the report as incomplete if a failover is in progress, because the timeline history does not contain that
    /// failover yet.
    mutating func checkForOngoingFailover(leader: Member?) {
        guard let leader else { return errors.append("The cluster has no leader, so a failover might be in progress.") }
        // A standby leader follows timelines that its own cluster does not record.
        if leader.role == .standbyLeader { return }
        let isPromoted = leader.role == .primary
        let recorded = TimelineHistory(rows: history).current
        guard !isPromoted || leader.timeline.map({ $0 > recorded }) == true else { return }
        errors.append("The promotion of \(leader.name) is still in progress, or is not yet in the timeline history.")
    }

    func text(_ format: OutputFormat, zone: (WallTime) -> Int) -> String {
        switch format {
        case .json: return JSON.array(divergedWAL.map { .object($0.json) }).text(.spaceAfterSeparators) + "\n"
        case .yaml, .yml: return YAML.text(.array(divergedWAL.map { .object($0.json) })) + "\n"
        case .tsv:
            return table(of: divergedWAL, zone: zone, tableNameSeparator: "; ").machineReadableText(
                format, omittingEmpty: false)
        case .pretty: break
        }
        let text =
            notableWAL.isEmpty
            ? ""
            : table(of: notableWAL, zone: zone, tableNameSeparator: "\n").prettyText(rightAligned: [
                "TL", "Transactions", "Rows",
            ])
        return text + notes.map { $0.escapedForDisplay + "\n" }.joined()
    }

    /// The records other than those of leader changes that are known to have lost nothing.
    private var notableWAL: [DivergedWAL] {
        divergedWAL.filter { $0.lossSummary?.isEmpty != true || !$0.problems.isEmpty || !incompletenessReasons.isEmpty }
    }

    /// Builds the output table. `separator` joins the names of database tables within one cell.
    private func table(of records: [DivergedWAL], zone: (WallTime) -> Int, tableNameSeparator separator: String)
        -> OutputTable
    {
        let nothing = incompletenessReasons.isEmpty ? "nothing was lost" : "none found on this member"
        func time(_ time: WallTime?) -> JSON {
            time.map { .string($0.iso8601(offset: zone($0), separator: " ")) } ?? ""
        }
        return OutputTable(
            columns: [
                "Member", "When", "TL", "From", "To", "Transactions", "Rows", "First commit", "Last commit", "Tables",
            ],
            rows: records.map { tail in
                [
                    .string(tail.member.text), time(WallTime(secondsSince1970: tail.discardedAt.secondsSince1970)),
                    .int(Int64(tail.commonTimeline.rawValue)), .string("\(tail.forkLSN)"),
                    .string(tail.endLSN.map { "\($0)" } ?? ""),
                    tail.lossSummary.map { .int(Int64($0.transactionCount)) } ?? "unknown",
                    tail.lossSummary.map { .int(Int64($0.rowCount)) } ?? "unknown", time(tail.lossSummary?.firstCommit),
                    time(tail.lossSummary?.lastCommit),
                    .string(Self.affectedTableLines(tail, textIfEmpty: nothing).joined(separator: separator)),
                ]
            })
    }

    /// Returns one line per table, such as `app: public.orders +3 ~1 -2`.
    private static func affectedTableLines(_ tail: DivergedWAL, textIfEmpty: String) -> [String] {
        guard let loss = tail.lossSummary else { return [] }
        if loss.isEmpty { return [textIfEmpty] }
        var lines = loss.tables.map { "\($0)" }
        if loss.catalogChangeCount > 0 { lines.append("system catalog changes: \(loss.catalogChangeCount)") }
        if loss.preparedTransactionCount > 0 { lines.append("prepared transactions: \(loss.preparedTransactionCount)") }
        return lines
    }

    private var notes: [String] { lossNotes + restoreNotes }

    private var restoreNotes: [String] {
        restores.filter { $0.time >= retentionPeriodStart }.map { restore in
            """
            At \(LocalTime.timestamp(restore.time)), the cluster was restored to \(restore.request). The commits that this \
            removed are not listed: see "patronictl restore --list-previous".
            """
        }
    }

    private var lossNotes: [String] {
        let problems = divergedWAL.flatMap { tail in tail.problems.map { "\(tail.member), \(tail.forkLSN): \($0)" } }
        guard notableWAL.isEmpty, incompletenessReasons.isEmpty else {
            return duplicateNotes + problems + incompletenessReasons
        }
        if !divergedWAL.isEmpty { return ["The members' records show that nothing was lost."] }
        return [
            history.isEmpty
                ? "Nothing was lost: the leader has never changed." : "No member has a record of lost transactions."
        ]
    }

    /// One note for each row whose transactions are also counted in another member's row.
    private var duplicateNotes: [String] {
        let tails = divergedWAL.filter { $0.lossSummary?.isEmpty == false }
        return tails.indices.compactMap { index -> String? in
            let tail = tails[index]
            // Of two identical WAL ranges, only the later one gets a note.
            let other = tails.indices.first { tails[$0].contains(tail) && ($0 < index || !tail.contains(tails[$0])) }
            guard let other else { return nil }
            return """
                The transactions of \(tail.member) on timeline \(tail.commonTimeline) are also counted for \
                \(tails[other].member). These are the same transactions, so do not add the two counts.
                """
        }
    }

    /// The reasons why more transactions might have been lost than this report shows.
    var incompletenessReasons: [String] {
        let unread = divergedWAL.filter { tail in
            if tail.lossSummary == nil || tail.isReadToEnd == false { return true }
            return tail.isReadToEnd == nil && tail.lossSummary?.isEmpty == true
                && tail.discardedAt >= retentionPeriodStart
        }.map { tail -> String in
            let wal = "The WAL of \(tail.member) after LSN \(tail.forkLSN)"
            guard let reason = tail.problems.first else {
                return
                    """
                    \(wal) might not have been read completely: an older version of patroni-swift read it and did not \
                    check for missing WAL.
                    """
            }
            return "\(wal) was not read completely: \(reason)."
        }
        return unread + trimmedHistoryWarnings + history.indices.compactMap(missingLossRecordWarning) + errors
    }

    /// A warning that the report is incomplete, if `max_timelines_history` might have removed recent failovers from the
    /// timeline history.
    private var trimmedHistoryWarnings: [String] {
        guard timelineFilter == nil, memberFilter == nil, let first = history.first, first.timeline > Timeline(1),
            let time = first.time.flatMap({ JSON.string($0).wallTime }), time >= retentionPeriodStart
        else { return [] }
        return [
            """
            The timeline history in the DCS starts at timeline \(first.timeline), so earlier failovers were not \
            checked.
            """
        ]
    }

    /// Returns a warning if the former primary has no diverged WAL record for the timeline in history row `index`.
    /// Without that record the loss is unknown, because only the former primary has the end of that timeline's WAL.
    private func missingLossRecordWarning(_ index: Int) -> String? {
        let (row, previous) = (history[index], index == 0 ? nil : history[index - 1])
        let primary = previous?.newLeader
        let isRecent = row.time.flatMap { JSON.string($0).wallTime }.map { $0 >= retentionPeriodStart } ?? false
        // Skip a row that has the same LSN as the previous row. The history contains such rows if timeline IDs were
        // skipped.
        if row.switchpoint == previous?.switchpoint { return nil }
        let isLast = history.last?.switchpoint == row.switchpoint
        guard timelineFilter.map({ $0 == row.timeline }) ?? (isRecent || isLast),
            memberFilter == nil || memberFilter == primary?.text
        else { return nil }
        // No transactions are lost, so no record is expected, if the timeline ended with a major upgrade or if the same
        // member was promoted again after a restart.
        if row.endedWithMajorUpgrade || primary != nil && primary == row.newLeader { return nil }
        if restores.contains(where: { $0.branches(at: row, in: history) }) { return nil }
        let isExplained = divergedWAL.contains { tail in
            tail.commonTimeline == row.timeline && tail.forkLSN == row.switchpoint
                && primary.map { $0 == tail.member } ?? !(tail.isFromBaseBackup && row.timeline == Timeline(1))
        }
        if isExplained { return nil }
        return
            """
            Could not determine whether transactions were lost when timeline \(row.timeline) ended (LSN \
            \(row.switchpoint)): the former primary has not rejoined the cluster, or its record of lost transactions \
            is missing.
            """
    }
}
