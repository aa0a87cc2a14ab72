// Supplies a replica with files and WAL from the backup repository.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport

/// The agent copies WAL into `pg_wal` instead of setting `restore_command`. A promotion therefore never waits for the
/// repository, and the replica gets only segments of its upstream server's history, whatever else the archive holds.
@PostgresActor
package final class ReplicaRebuilder {
    /// The largest amount of fetched WAL that can wait for its replay.
    private static let maximumBacklogBytes: UInt64 = 512 << 20
    private static let checkInterval = Duration.seconds(1)
    /// The delay after a failure. The upstream server logs an error for every check.
    private static let retryInterval = Duration.seconds(30)
    /// The number of consecutive errors after which the repository counts as unusable.
    private static let maximumErrors = 3

    private let base: BaseComponents
    private var isFetching = false
    private var nextCheck = Moment(nanoseconds: 0)
    private var positionAtLastCheck: LSN?
    private var wasStreaming = false
    /// Whether the operator has set `restore_command`. The rules detect whether that command supplies the WAL.
    private var hasRestoreCommand = false
    /// Why the repository could not supply the WAL that the running replica needs.
    private var failure: BackupError?
    /// Where the replay stopped because the next segment could not be read. It outlasts a reinitialization.
    private var unreadableWAL: LSN?
    /// Whether `pg_wal` has every segment that the upstream server has removed.
    private var hasRemovedWAL = false

    package init(_ base: BaseComponents) { self.base = base }

    private var time: any TimeSource { base.time }

    /// Nil if backups are not set up. A standby cluster does not use its repository.
    private var backup: (settings: BackupSettings, member: MemberBackupSettings)? {
        guard !base.instance.cluster.isStandbyCluster, let member = base.instance.settings.backup else { return nil }
        return member.shared.map { ($0, member) }
    }

    package func restoreBackup(for server: LocalServer, _ plan: ClonePlan) async throws(JobFailure) -> Bool {
        try await deltaRestore(for: server, plan)?.run() ?? false
    }

    package func restoreObstacle(for server: LocalServer, _ plan: ClonePlan) async -> String? {
        guard let restore = deltaRestore(for: server, plan) else {
            return "backups are not set up, or this is a standby cluster"
        }
        return await restore.findObstacle()
    }

    private func deltaRestore(for server: LocalServer, _ plan: ClonePlan) -> DeltaRestore? {
        guard let (settings, member) = backup, let source = plan.source?.endpoint else { return nil }
        let failed = base.backupReplay.failedTarget.flatMap { $0.timeline == plan.leader?.timeline ? $0.end : nil }
        let choice = BackupChoice(
            plan: plan, isPaused: base.instance.cluster.isPaused,
            unreachableLSN: [unreadableWAL, failed].compactMap(\.self).max())
        return DeltaRestore(
            server: server, member: member, settings: settings, address: ServerAddress(source), choice: choice,
            progress: base.rebuildProgress, time: time, log: base.log)
    }

    package func reinterpret(_ obstacle: StreamingFailure) -> StreamingFailure? {
        guard case .walRemoved(let reason) = obstacle, backup != nil, !hasRestoreCommand else { return obstacle }
        if hasRemovedWAL, failure == nil { return nil }
        return failure.map { .walRemoved("\(reason); \($0.message)") }
            ?? .recoverable("\(reason); the agent is fetching the missing WAL from the backup repository")
    }

    package func fetchMissingWALIfNeeded(for status: ServerStatus) {
        let isStreaming = status.running?.isStreaming == true
        // A WAL receiver appears to be streaming for a moment before it fails.
        if exchange(&wasStreaming, with: isStreaming) && isStreaming || status == .stopped {
            (failure, nextCheck, hasRemovedWAL) = (nil, time.now, false)
            if isStreaming { unreadableWAL = nil }
        }
        if isFetching || status == .stopped { return }
        guard backup != nil, !isStreaming, !status.isPrimary else {
            return base.rebuildProgress.end(.fetchWAL)
        }
        if time.now < nextCheck { return }
        isFetching = true
        Task {
            await fetchWithRetries()
            base.rebuildProgress.end(.fetchWAL)
            (isFetching, nextCheck) = (false, time.now + (failure == nil ? Self.checkInterval : Self.retryInterval))
        }
    }

    private func fetchWithRetries() async {
        var (errors, position): (Int, LSN?) = (0, nil)
        while true {
            do throws(BackupError) {
                try await fetchMissingWAL()
                failure = nil
                return
            } catch {
                errors = positionAtLastCheck == position ? errors + 1 : 1
                position = positionAtLastCheck
                if error.exitStatus != 1, errors < Self.maximumErrors {
                    if failure == nil { base.log.warning("could not fetch missing WAL, will retry: \(error)") }
                    await time.sleep(until: time.now + .seconds(5))
                    continue
                }
                if error != failure { base.log.warning("could not fetch missing WAL: \(error)") }
                failure = base.tracker.isRunning ? error : nil
                if failure != nil, error.exitStatus != 1 { unreadableWAL = position }
                if failure != nil { base.backupReplay.recordFailure(error.message) }
                return
            }
        }
    }

    /// Fetches the segments that the upstream server has removed. Returns early if the replica stops or changes its
    /// upstream.
    private func fetchMissingWAL() async throws(BackupError) {
        guard let (settings, member) = backup, let replica = await StalledReplica(base) else { return }
        let hasAdvanced = exchange(&positionAtLastCheck, with: replica.replayed) != replica.replayed
        hasRestoreCommand = replica.hasRestoreCommand
        guard !(hasRestoreCommand && hasAdvanced), let server = try? await base.instance.server(),
            let source = try? await UpstreamServer(replica.upstream, time: time),
            source.systemIdentifier == replica.systemIdentifier
        else { return }
        let lineage = WALLineage(timeline: source.timeline, history: source.history, segmentSize: source.segmentSize)
        func isRemoved(_ number: UInt64, on timelines: [Timeline]? = nil) async -> Bool {
            for timeline in timelines ?? [lineage.segment(number).timeline] {
                if case .walRemoved = await source.streamingObstacle(atSegment: number, on: timeline) { return true }
            }
            return false
        }
        func firstMissing(from start: UInt64) async -> UInt64 {
            await offPool { (start...).first { !replica.hasComplete(lineage.segment($0).description) } ?? start }
        }
        let first = await firstMissing(from: replica.replayed.rawValue / source.segmentSize)
        // After two promotions within one segment, the server cannot send that segment on the oldest timeline, because
        // the second promotion has renamed the file. The archive has a replacement once the segment is complete.
        let needsFetch = await isRemoved(first, on: lineage.timelines(inSegment: first))
        hasRemovedWAL = !needsFetch && first > replica.replayed.rawValue / source.segmentSize
        guard needsFetch, first < source.position.rawValue / source.segmentSize else { return }
        let repository = try await RebuildRepository(settings, of: server, member, source: source)
        base.log.info("fetching WAL from the backup repository, because \(lineage.segment(first)) has been removed")
        base.rebuildProgress.begin(.fetchWAL)
        let (end, reserve) = (
            source.position.rawValue / source.segmentSize, await offPool { DiskReserve(for: [replica.walDirectory]) }
        )
        var (next, nextProbe) = (first, time.now + .seconds(5))
        // The upstream server has at least its current segment. A later call fetches what it removes in the meantime.
        while next < end, let current = await StalledReplica(base), current.isSameReplication(as: replica) {
            let numbers = Array(next..<min(end, next + RebuildRepository.parallelFetches))
            let size = ByteCount(Int64(numbers.count) * Int64(source.segmentSize))
            let backlog = current.replayed.lag(behind: LSN(next * source.segmentSize)).bytes
            guard backlog < Self.maximumBacklogBytes || !current.isPositionCurrent,
                await offPool({ (try? reserve.requireRoom(for: size, hint: "")) != nil })
            else {
                await time.sleep(until: time.now + Self.checkInterval)
                continue
            }
            do throws(BackupError) {
                try await repository.fetch(numbers, replayed: current.replayed) { current.isRunning }
            } catch  where error.exitStatus == 1 {
                // The newest segments are not archived yet, but the upstream server has them.
                if await isRemoved(firstMissing(from: next)) { throw error }
                break
            }
            if backlog < source.segmentSize { StalledReplica.wake(base) }
            (next, failure) = (max(next + UInt64(numbers.count), current.replayed.rawValue / source.segmentSize), nil)
            base.rebuildProgress.record(next - first, of: end - first)
            if time.now < nextProbe { continue }
            guard await isRemoved(next) else { break }
            nextProbe = time.now + .seconds(5)
        }
        StalledReplica.wake(base)
    }
}

extension ReplicaRebuilder: ReplicaRebuilding {}
