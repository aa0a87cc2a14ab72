// Compares a standby leader with its source, and selects the source's host from which it streams.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniSupport

/// The agent selects the host, because libpq cannot prefer a primary and still accept a standby, and because a WAL receiver
/// hangs on an unresponsive host.
@PostgresActor
final class SourceMonitor {
    private static let timeout = Duration.seconds(3)
    /// How long periodic readers reuse a report while the source is streaming. Each check opens a connection to the source.
    private static let lifetimeWhileStreaming = Duration.seconds(30)

    private let base: BaseComponents
    private let apiReader: APIStatusReader
    private var last: (at: Moment, report: SourceReport?)?
    private var backgroundCheck: PendingValue<Bool>?
    /// The best host of the previous survey.
    private var previousBest: SourceSurvey.Host?
    private var wasStandbyLeader = false
    private var isStreaming = false
    /// The last identifier that the HA loop has read. A slow disk must not prevent the check.
    private var systemIdentifier: SystemIdentifier?

    init(_ base: BaseComponents, apiReader: APIStatusReader) { (self.base, self.apiReader) = (base, apiReader) }

    private var time: any TimeSource { base.time }
    private var source: StandbyClusterSource? {
        base.writer.writtenRecoverySettings?.isStandbyLeader == true ? base.instance.cluster.standbyCluster : nil
    }

    /// Checks the source in the background, unless the server is streaming from the host that it should prefer.
    func record(_ status: ServerStatus, directory: DataDirectoryState) {
        if case .initialized(let control) = directory { systemIdentifier = control.systemIdentifier }
        isStreaming = status.running?.isStreaming == true
        if exchange(&wasStandbyLeader, with: source != nil), !base.instance.cluster.isStandbyCluster { logPromotion() }
        guard source != nil, status != .stopped else {
            (last, previousBest) = (nil, nil)
            return base.writer.select(nil)
        }
        guard let server = status.running, !server.isStreaming || base.writer.selectedSource?.isPrimary == false
        else { return }
        refresh(ifOlderThan: base.instance.cluster.loopWait / 2)
    }

    /// Returns nil if there is no report within the time of the other health checks.
    func report(_ freshness: Freshness) async -> SourceReport? {
        guard source != nil else { return nil }
        let isSteady = freshness == .periodic && isStreaming && last?.report?.state == .writable
        let lifetime = isSteady ? Self.lifetimeWhileStreaming : freshness.lifetime
        refresh(ifOlderThan: lifetime)
        _ = await backgroundCheck?.value(by: time.now + .milliseconds(1700), time: time)
        return report(newerThan: lifetime + base.instance.cluster.loopWait)
    }

    private func report(newerThan age: Duration) -> SourceReport? {
        last.flatMap { time.now - $0.at < age ? $0.report : nil }
    }

    private func refresh(ifOlderThan age: Duration) {
        guard backgroundCheck == nil, last.map({ time.now - $0.at >= age }) ?? true else { return }
        backgroundCheck = PendingValue()
        Task {
            _ = await check()
            exchange(&backgroundCheck, with: nil)?.resolve(true)
        }
    }

    private func logPromotion() {
        let currentReport = report(newerThan: base.instance.cluster.loopWait + Freshness.periodic.lifetime)
        if currentReport?.isPromotionLossless == true {
            return base.log.info("promoting the standby cluster, which has all WAL of its demoted source")
        }
        let risk = currentReport?.promotionRisk ?? "The source was not checked."
        base.log.warning("promoting the standby cluster, which might lose commits. \(risk)")
    }

    /// Queries the source now. Returns nil unless this member is a running standby leader.
    func check() async -> SourceReport? {
        guard let source else { return nil }
        let report = await compare(with: source)
        guard source == self.source else { return nil }
        last = (time.now, report)
        return report
    }

    private func survey(_ source: StandbyClusterSource, expecting identifier: SystemIdentifier) async -> SourceSurvey {
        guard let address = ServerAddress(source) else { return SourceSurvey() }
        let settings = base.instance.settings
        // While the primary is known, the source's replicas need no query.
        if let known = previousBest, known.role == .primary, source.hasSeveralHosts,
            address.individualAddresses.contains(known.address)
        {
            let survey = await SourceSurvey.run(
                on: known.address, expecting: identifier, settings, by: time.now + .seconds(1), time: time)
            if survey.primary != nil { return survey }
            previousBest = nil
        }
        return await SourceSurvey.run(
            on: address, expecting: identifier, settings, by: time.now + Self.timeout, time: time)
    }

    private func compare(with source: StandbyClusterSource) async -> SourceReport? {
        let instance = base.instance
        guard let systemIdentifier else { return nil }
        let survey = await survey(source, expecting: systemIdentifier)
        let deadline = time.now + Self.timeout
        guard
            let server = try? await base.connections.statusInspector.queryRunningServer(
                leaderTimeline: survey.best?.identity.timeline, by: deadline),
            let standby = await apiReader.unreplayedWAL.addingEndOfLocalWAL(to: .running(server), by: deadline).running?
                .standby, let timeline = server.timeline
        else { return nil }
        var report = SourceReport(
            source.hasRemoteServer ? .unreachable : .archive, received: standby.position, replayed: standby.replayed)
        report.timeline = Int64(timeline.rawValue)
        report.errors = survey.errors.sorted().map(Redaction.redactText)
        report.lastCommitTime = standby.replayedTimestamp?.iso8601()
        let wal = ServerFiles(instance.settings).walDirectory
        if survey.primary == nil {
            report.endsWithShutdown =
                await offPool(by: deadline, time: time) {
                    (try? WALDirectory(wal, timelines: [timeline]))?.hasShutdownCheckpoint(endingAt: standby.position)
                } == true
        }
        guard let best = survey.best else { return report }
        let leader = survey.primary ?? survey.hosts.first { $0.role == .standbyLeader }
        report.state = leader.map { $0.role == .primary ? .writable : .demoted } ?? .readOnly
        if report.state == .writable {
            let sql = """
                SELECT 1 FROM pg_catalog.pg_subscription
                WHERE subenabled AND pg_catalog.current_setting('max_logical_replication_workers') <> '0'
                """
            report.subscriptions = try? await base.connections.statusInspector.query(sql, by: deadline).count
        }
        report.host = (leader ?? best).address.description
        let history = await offPool(by: deadline, time: time) { HistoryFile.read(timeline, in: wal)?.history }
        let verdict = DivergenceCheck.evaluate(
            .standby(timeline, replayed: standby.replayed), leaderTimeline: best.identity.timeline,
            leaderHistory: best.history.rows.isEmpty ? nil : best.history, ownHistory: history ?? nil)
        if verdict == .notDiverged, history != nil {
            // On an earlier timeline, the WAL after the switchpoint is not part of the source's history.
            let switchpoint = best.history.rows.first { $0.timeline == timeline }?.switchpoint ?? standby.position
            report.lagBytes = min(standby.position, switchpoint).lag(behind: best.identity.lsn).bytes
        }
        if best.role == .primary || report.lag != nil {
            await select(best, in: survey, of: source, isStreaming: standby.isStreaming)
        }
        return report
    }

    /// A change restarts the WAL receiver, so a working connection changes only for a primary or for a host with newer WAL.
    private func select(
        _ best: SourceSurvey.Host, in survey: SourceSurvey, of source: StandbyClusterSource, isStreaming: Bool
    ) async {
        let (current, earlier) = (base.writer.selectedSource, exchange(&previousBest, with: best) ?? best)
        var selection = SelectedSource(address: best.address, isPrimary: best.role == .primary)
        if isStreaming {
            guard let current, !current.isPrimary else { return }
            let isStale = survey.hosts.contains { $0.address == current.address && $0.isBehind(earlier) }
            guard selection.isPrimary || isStale else { return }
        }
        if !selection.isPrimary, let slot = source.slotName, base.instance.cluster.useSlots {
            selection.lacksSlot = await lacksSlot(MemberName(slot).slotName, on: best.address)
        }
        // A single host needs no selection, and therefore no periodic check.
        let next = source.hasSeveralHosts || selection.lacksSlot ? selection : nil
        guard source == self.source, next != base.writer.selectedSource else { return }
        base.writer.select(next)
        let kind = selection.isPrimary ? "the primary" : "a standby, because no primary is responding"
        let slot = selection.lacksSlot ? "; it does not have the replication slot" : ""
        base.log.info("selected the source host \"\(best.address)\" (\(kind)\(slot))")
        base.cycleTrigger.yield()
    }

    /// A demoted cluster drops the slots with `cluster_type: primary`, although it can still have WAL to send.
    private func lacksSlot(_ slot: String, on host: ServerAddress) async -> Bool {
        let deadline = time.now + Self.timeout
        do throws(SQLError) {
            let connection = try await SQLConnection.open(
                base.instance.settings.replicationConnection(to: host), by: deadline, time: time)
            if await connection.serverVersion >= 150_000 {
                return try await connection.execute("READ_REPLICATION_SLOT \"\(slot)\"", by: deadline).first?[0] == nil
            }
            // The server acquires the slot before it rejects the LSN.
            try await connection.probeReplicationStream(
                "START_REPLICATION SLOT \"\(slot)\" PHYSICAL FFFFFFFF/0", for: .milliseconds(300), by: deadline)
        } catch {
            // SQLSTATE 42704 is undefined_object.
            if case .server(let response) = error { return response.sqlState == "42704" }
        }
        return false
    }
}
