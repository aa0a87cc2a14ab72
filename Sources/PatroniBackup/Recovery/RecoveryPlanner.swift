// Chooses the timeline and the backup for a recovery target, and checks that the archived WAL reaches the target.

import PatroniClusterModel
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import PatroniWAL
import SystemPackage

struct RecoveryPlanner {
    private let backups: [StanzaInfo.Backup]
    let archive: ArchivedWAL
    let tree: TimelineTree
    let segmentSize: UInt64
    var scanner: ArchiveScanner
    private let repository: PgBackRest
    private let database: StanzaInfo.Database
    /// The result of the last listing by ``archiveTime(of:)``.
    private var archiveTimes: [WALSegmentName: WallTime] = [:]

    private static let listHint = "Run \"patronictl backup list\" to see the recoverable time range."

    /// Timelines after `newestTimeline` are ignored, because they were not created by this cluster.
    init(
        _ repository: PgBackRest, _ database: StanzaInfo.Database, backups: [StanzaInfo.Backup],
        newestTimeline: Timeline?, scanner: ArchiveScanner
    ) async throws(BackupError) {
        let archive = try await repository.archivedWAL(of: database)
        var histories: [Timeline: TimelineHistory] = [:]
        var ancestors: [Timeline: TimelineHistory] = [Timeline(1): TimelineHistory(rows: [])]
        for timeline in archive.segments.timelines.sorted(by: >)
        where timeline <= newestTimeline ?? timeline {
            var history = ancestors[timeline]
            if history == nil, archive.historyFiles.contains(timeline) {
                history = try await repository.history(of: timeline, in: database)
                // pg_rewind can leave a segment of a drill, which a later primary archives.
                if history.map(SkippedTimelines.isPlaceholder) == true { continue }
            }
            // A timeline that began before archiving was enabled has no history file. Its ancestors are not needed.
            let rows = history?.rows ?? []
            for (index, row) in rows.enumerated() { ancestors[row.timeline] = .init(rows: Array(rows[..<index])) }
            histories[timeline] = TimelineHistory(rows: rows)
        }
        guard let sample = archive.segments.highest else {
            throw BackupError("the archive of stanza \"\(repository.stanza)\" contains no WAL")
        }
        (self.backups, self.archive, self.scanner) = (backups, archive, scanner)
        (self.repository, self.database) = (repository, database)
        tree = TimelineTree(histories: histories)
        segmentSize = try await self.scanner.header(of: sample).segmentSize
    }

    /// `timeline` overrides the choice of the timeline, and `liveTimelines` limits it for a time.
    mutating func plan(to target: RestoreTarget, timeline: Timeline?, liveTimelines: TimelineBounds)
        async throws(BackupError) -> RecoveryPlan
    {
        switch target {
        case .time(let time):
            return try await plan(to: time, timeline: timeline, liveTimelines: liveTimelines)
        case .lsn(let lsn):
            return try await plan(to: target, before: lsn, along: try lineage(of: timeline ?? tree.timelines.last))
        case .name(let name):
            let point = try await findRestorePoint(name, along: try timeline.map(lineage(of:)))
            var plan = try await plan(to: target, before: point.lsn, along: try lineage(of: point.timeline))
            plan.notices.append("the restore point was created at \(point.time.iso8601(separator: " "))")
            return plan
        case .transaction(let id, let isIncluded):
            let lineage = try lineage(of: timeline ?? tree.timelines.last)
            let commit = try await findCommit(of: id, along: lineage)
            let range = try walRange(for: target, along: lineage) { [segmentSize] in
                $0.endLSN(segmentSize) <= commit.lsn
            }
            let number = commit.lsn.rawValue / segmentSize
            if let gap = range.gap, number > range.segments.upperBound { throw gapError(gap, target) }
            var earlier = range
            earlier.segments = range.segments.lowerBound...number
            let last =
                isIncluded
                ? commit : try await lastEvent(in: earlier) { $0.transactionTime != nil && $0.lsn < commit.lsn }
            var plan = plan(for: target, in: range, endingWith: last)
            plan.notices.append(
                "transaction \(id) committed at \(commit.transactionTime?.iso8601(separator: " ") ?? "")")
            return plan
        case .latest:
            let lineage = try lineage(of: timeline ?? tree.timelines.last)
            let range = try walRange(for: target, along: lineage) { _ in true }
            if let gap = range.gap { throw gapError(gap, target) }
            return try await planToEnd(of: range, for: target)
        }
    }

    /// Returns the locations of the tablespaces that the plan's replay creates.
    mutating func tablespacesCreated(by plan: RecoveryPlan) async throws(BackupError) -> [FilePath] {
        var range = try walRange(for: plan.target, along: try lineage(of: plan.timeline)) {
            $0.label == plan.backupLabel
        }
        let stop = if case .lsn(let lsn) = plan.stopPoint { lsn } else { LSN(.max) }
        range.segments = range.segments.clamped(to: 0...stop.rawValue / segmentSize)
        var locations: [FilePath] = []
        _ = try await lastEvent(in: range) { event in
            if case .tablespaceCreation(let path) = event.kind, event.lsn < stop { locations.append(path) }
            return false
        }
        return locations
    }

    /// Follows the failovers that continue a timeline. It stays on a timeline with commits that a failover has lost if
    /// the operator has specified it, or if the next timeline has no commit until `time`.
    private mutating func plan(to time: ScheduledTime, timeline: Timeline?, liveTimelines: TimelineBounds)
        async throws(BackupError) -> RecoveryPlan
    {
        let start =
            if let timeline { timeline } else { try await self.timeline(at: time.time, within: liveTimelines) }
        let tip = try lineage(of: tree.tip(from: start) ?? start)
        if let fork = tip.history.rows.first(where: { $0.timeline == timeline }),
            try await hasDiscardedCommit(after: fork, until: time.time)
        {
            return try await plan(to: time, along: try lineage(of: fork.timeline))
        }
        var plan = try await plan(to: time, along: tip)
        if let timeline {
            if timeline != tip.timeline {
                plan.notices.append("timeline \(tip.timeline) continues timeline \(timeline)")
            }
            return plan
        }
        guard case .lsn(let stop) = plan.stopPoint,
            let fork = tip.history.rows.first(where: { $0.switchpoint >= stop && liveTimelines.contains($0.timeline) }),
            fork.reason == TimelineTree.promotionReason, try await hasDiscardedCommit(after: fork, until: time.time)
        else { return plan }
        plan = try await self.plan(to: time, along: try lineage(of: fork.timeline))
        plan.notices.append(
            "the result includes commits that a failover has lost. To omit them, use --timeline \(tip.timeline).")
        return plan
    }

    private mutating func plan(to time: ScheduledTime, along lineage: WALLineage) async throws(BackupError)
        -> RecoveryPlan
    {
        let target = RestoreTarget.time(time)
        // A backup's end time is truncated, so the backup might have ended up to one second later.
        let range =
            if let safe = try? walRange(for: target, along: lineage, { $0.stopTime + .seconds(1) <= time.time }) {
                safe
            } else {
                try walRange(for: target, along: lineage) { $0.stopTime <= time.time }
            }
        let (last, next) = try await transactions(around: time.time, in: range)
        if let next {
            guard next.lsn >= range.backup.endLSN(segmentSize) else {
                throw BackupError(
                    "cannot recover to \(target): backup \(range.backup.label) finished less than a second later",
                    hint: Self.listHint)
            }
            return plan(for: target, in: range, endingWith: last)
        }
        let end = (last?.transactionTime ?? range.backup.stopTime).iso8601(separator: " ")
        if let gap = range.gap { throw gapError(gap, target) }
        guard lineage.timeline != tree.timelines.last else {
            throw BackupError(
                "cannot recover to \(target): the last archived transaction ended earlier, at \(end)",
                hint: """
                    If the cluster is running, wait until it has archived a later commit. To recover everything that \
                    is in the archive now, use --to latest.
                    """)
        }
        var plan = try await planToEnd(of: range, for: target)
        plan.notices.append(
            "the abandoned timeline \(lineage.timeline) is recovered to its end: its last transaction ended at \(end)")
        return plan
    }

    private mutating func plan(to target: RestoreTarget, before lsn: LSN, along lineage: WALLineage)
        async throws(BackupError) -> RecoveryPlan
    {
        let range = try walRange(for: target, along: lineage) { [segmentSize] in $0.endLSN(segmentSize) <= lsn }
        if lsn.rawValue > (range.segments.upperBound + 1) * segmentSize {
            if let gap = range.gap { throw gapError(gap, target) }
            throw BackupError(
                """
                cannot recover to \(target): the archive of timeline \(lineage.timeline) ends with segment \
                \(lineage.segment(range.segments.upperBound))
                """, hint: "If the LSN belongs to another timeline, specify --timeline.")
        }
        // PostgreSQL stops before an LSN only if a record follows it.
        let whole = try await planToEnd(of: range, for: target)
        if case .lsn(let last) = whole.stopPoint, last < lsn { return whole }
        return plan(for: target, in: range, stoppingAt: lsn, isIncluded: false)
    }

    private mutating func planToEnd(of range: WALRange, for target: RestoreTarget) async throws(BackupError)
        -> RecoveryPlan
    {
        guard let last = try await lastEvent(in: range, where: { $0.kind == .lastRecord }) else {
            throw BackupError("cannot recover to \(target): the archived WAL contains no valid record")
        }
        return plan(for: target, in: range, stoppingAt: last.lsn, isIncluded: true)
    }

    /// Stops directly after a transaction. A recovery to a time would continue up to the next commit, and so replay the
    /// records of DROP DATABASE and DROP TABLESPACE, which take effect before their commit.
    private func plan(for target: RestoreTarget, in range: WALRange, endingWith last: WALEvent?) -> RecoveryPlan {
        let end = range.backup.endLSN(segmentSize)
        guard let last, last.lsn >= end else { return plan(for: target, in: range, stoppingAt: end, isIncluded: false) }
        var plan = plan(for: target, in: range, stoppingAt: last.lsn, isIncluded: true)
        plan.lastTransaction = last.transactionTime
        return plan
    }

    /// Uses the newest backup without page errors from which the WAL is complete. The others become the fallbacks.
    private func plan(for target: RestoreTarget, in range: WALRange, stoppingAt lsn: LSN, isIncluded: Bool)
        -> RecoveryPlan
    {
        let lineage = range.lineage
        var first = range.segments.lowerBound
        while first > 0, archive.segments.contains(lineage.segment(first - 1)) { first -= 1 }
        let older = backups(along: lineage).prefix { $0 != range.backup }.reversed()
            .filter { lineage.number(of: $0.startSegment) >= first }
        func plan(from backup: StanzaInfo.Backup) -> RecoveryPlan {
            RecoveryPlan(
                target: target, backupLabel: backup.label, backupTime: backup.stopTime, size: backup.databaseSize,
                timeline: lineage.timeline, staysOnBackupTimeline: backup.startSegment.timeline == lineage.timeline,
                stopPoint: .lsn(lsn), includesStopPoint: isIncluded,
                notices: backup.hasPageErrors
                    ? ["WARNING: backup \(backup.label) contains pages with invalid checksums"] : [])
        }
        let all = [range.backup] + older
        let chosen = all.first { !$0.hasPageErrors } ?? range.backup
        var best = plan(from: chosen)
        if chosen != range.backup {
            best.notices.append("the newer backup \(range.backup.label) contains pages with invalid checksums")
        }
        best.fallbacks = (all.filter { !$0.hasPageErrors } + all.filter(\.hasPageErrors)).filter { $0 != chosen }.map(
            plan)
        return best
    }

    private func gapError(_ gap: WALSegmentName, _ target: RestoreTarget) -> BackupError {
        BackupError(
            "cannot recover to \(target): WAL segment \(gap) is missing from the archive",
            hint: """
                Choose a target before LSN \(LSN(gap.number(segmentSize: segmentSize) * segmentSize)) or after the \
                next backup.
                """)
    }

    // MARK: Timelines

    func lineage(of timeline: Timeline?) throws(BackupError) -> WALLineage {
        guard let timeline, let history = tree.history(of: timeline) else {
            throw BackupError("the archive contains no WAL of timeline \(timeline?.description ?? "1")")
        }
        return WALLineage(timeline: timeline, history: history, segmentSize: segmentSize)
    }

    /// Returns a timeline of the branch that the cluster was on at `time`. The lower bound is known to have begun.
    private mutating func timeline(at time: WallTime, within bounds: TimelineBounds) async throws(BackupError)
        -> Timeline
    {
        let periods = tree.periods
        for period in periods.dropFirst().reversed() {
            guard let first = period.first, bounds.contains(first), first != bounds.oldest else { continue }
            if try await hasBegun(period, at: time) { return first }
        }
        return bounds.oldest ?? periods.first?.first ?? Timeline(1)
    }

    /// A period begins when its server goes live. During the isolated recovery before that, the cluster was still on its
    /// previous branch.
    private mutating func hasBegun(_ period: [Timeline], at time: WallTime) async throws(BackupError) -> Bool {
        var isIsolated = false
        for timeline in period {
            let fork = tree.history(of: timeline)?.rows.last?.switchpoint ?? .zero
            let lineage = try lineage(of: timeline)
            var number = fork.rawValue / segmentSize
            // An expired segment is older than every backup. An isolated server archives nothing, so the time of
            // archiving is an upper bound, which also covers a server that was idle.
            guard let archived = try await archiveTime(of: lineage.segment(number)), time < archived + .seconds(1)
            else {
                return true
            }
            while archive.segments.contains(lineage.segment(number)) {
                for event in try await events(in: lineage.segment(number), along: lineage) where event.lsn >= fork {
                    switch event.kind {
                    case .promotion(let start): return start <= time
                    case .transactionEnd(let end, _) where !isIsolated: return end <= time
                    case .parameterChange(let walSenders): isIsolated = walSenders == 0
                    default: break
                    }
                }
                number += 1
            }
        }
        return false
    }

    // MARK: WAL

    /// Returns nil if the segment is not in the archive.
    mutating func archiveTime(of segment: WALSegmentName) async throws(BackupError) -> WallTime? {
        guard archive.segments.contains(segment) else { return nil }
        if archiveTimes[segment] == nil {
            archiveTimes = try await repository.archiveTimes(near: [segment], in: database)
        }
        return archiveTimes[segment]
    }

    /// A backup and the consecutive archived segments from its start.
    struct WALRange {
        var backup: StanzaInfo.Backup
        var lineage: WALLineage
        var segments: ClosedRange<UInt64>
        /// The missing segment that ends the range, if the archive has later segments.
        var gap: WALSegmentName?
    }

    private func backups(along lineage: WALLineage) -> [StanzaInfo.Backup] {
        backups.filter { backup in
            let timeline = backup.stopSegment.timeline
            let end = lineage.history.rows.first { $0.timeline == timeline }?.switchpoint
            return timeline == lineage.timeline || end.map { backup.endLSN(segmentSize) <= $0 } ?? false
        }
    }

    /// Uses the newest backup on `lineage` that satisfies `precedesTarget`.
    private func walRange(
        for target: RestoreTarget, along lineage: WALLineage, _ precedesTarget: (StanzaInfo.Backup) -> Bool
    ) throws(BackupError) -> WALRange {
        let usable = backups(along: lineage)
        guard let backup = usable.last(where: precedesTarget) else {
            let oldest = usable.first.map { "the oldest backup finished at \($0.stopTime.iso8601(separator: " "))" }
            throw BackupError(
                "cannot recover to \(target): \(oldest ?? "no backup belongs to timeline \(lineage.timeline)")",
                hint: Self.listHint)
        }
        let first = lineage.number(of: backup.startSegment)
        let next = lineage.lastConsecutiveSegment(from: backup.startSegment, in: archive).map {
            lineage.number(of: $0) + 1
        }
        guard let next, next > lineage.number(of: backup.stopSegment) else {
            throw gapError(lineage.segment(next ?? first), target)
        }
        let continues = archive.segments.contains { lineage.number(of: $0) > next && lineage.contains($0) }
        return WALRange(
            backup: backup, lineage: lineage, segments: first...next - 1, gap: continues ? lineage.segment(next) : nil)
    }
}

extension StanzaInfo.Backup {
    /// The LSN at which a recovery of this backup becomes consistent, or an upper bound of it.
    fileprivate func endLSN(_ segmentSize: UInt64) -> LSN {
        stopLSN ?? LSN((stopSegment.number(segmentSize: segmentSize) + 1) * segmentSize)
    }
}
