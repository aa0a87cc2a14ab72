// Detects a logical consumer that had received WAL which a failover has lost.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A consumer resumes at the last LSN that it has applied, without a timeline. If that LSN is after the fork, PostgreSQL
/// skips the new primary's commits up to it, and reports no error.
struct DivergedConsumerDetector: Sendable {
    /// The confirmed LSNs of the slots that had no consumer in the last pass.
    private(set) var awaitedSlots: [String: LSN] = [:]
    /// The slots whose consumers have connected to this primary. Only the first connection can be from another timeline.
    private(set) var resumedSlots: Set<String> = []
    /// The inconclusive results of the last pass, which are only logged.
    private(set) var warnings: [String] = []
    /// A problem remains until a pass finds its slot missing, or the server is a replica again.
    private(set) var problemsBySlotName: [String: SlotProblem] = [:]

    /// The role and the awaited slots as last stored, or nil before the first pass. The LSNs alone cause no write, because
    /// they advance constantly on a replica.
    private var stored: (isPrimary: Bool, names: Set<String>)?

    private static let query = """
        SELECT slot_name,
         pg_catalog.substring(query, '^START_REPLICATION .*? LOGICAL +([[:xdigit:]]+/[[:xdigit:]]+)(?: |;|$)') AS start
        FROM pg_catalog.pg_replication_slots LEFT JOIN pg_catalog.pg_stat_activity ON pid = active_pid
        """

    /// Returns the state after a pass of slot management. The first pass continues from the previous agent process, because
    /// a consumer can connect while no agent is running.
    func updated(
        after round: SlotReconciliationResult, _ files: ServerFiles, _ connection: SQLConnection, by deadline: Moment
    ) async throws(SQLError) -> Self {
        let file = AwaitedConsumersFile(dataDirectory: files.dataDirectory)
        var previous = self
        if stored == nil { previous.awaitedSlots = await offPool { file.read() } }
        var next = try await previous.checkingConsumers(
            after: round, walDirectory: files.walDirectory, connection, by: deadline)
        let (awaited, names) = (next.awaitedSlots, Set(next.awaitedSlots.keys))
        next.stored = stored ?? (round.isPrimary, [])
        guard stored?.isPrimary != round.isPrimary || stored?.names != names else { return next }
        if await offPool({ (try? file.write(awaited)) != nil }) { next.stored = (round.isPrimary, names) }
        return next
    }

    private func checkingConsumers(
        after round: SlotReconciliationResult, walDirectory: FilePath, _ connection: SQLConnection, by deadline: Moment
    ) async throws(SQLError) -> Self {
        let slots = round.existing.filter { $0.kind != .physical }
        var next = Self()
        for slot in slots where !round.isPrimary || !slot.isActive { next.awaitedSlots[slot.name] = slot.confirmedLSN }
        guard round.isPrimary else { return next }
        next.resumedSlots = resumedSlots.intersection(slots.map(\.name))
        next.problemsBySlotName = problemsBySlotName.filter { next.resumedSlots.contains($0.key) }
        guard slots.contains(where: { $0.isActive && awaitedSlots[$0.name] != nil }) else { return next }
        let forks = await offPool { HistoryFile.newest(in: walDirectory)?.history.rows.map(\.switchpoint) ?? [] }
        for row in try await connection.query(Self.query, by: deadline) {
            guard let name = row["slot_name"], let start = row.lsn("start"), next.resumedSlots.insert(name).inserted,
                let confirmed = awaitedSlots[name], let fork = forks.last(where: { confirmed <= $0 && $0 < start })
            else { continue }
            let fact = "was resumed at \(start), after the promotion at \(fork)"
            if fork == forks.last {
                next.problemsBySlotName[name] = SlotProblem(
                    "\(fact), so its consumer probably has commits that the failover has lost, and has skipped new ones",
                    remedy: "Drop and re-create the slot, and then resynchronize the consumer")
            } else {
                // The consumer might have streamed from an intermediate primary, while this copy of the slot lagged.
                next.warnings.append(
                    """
                    logical slot "\(name)" \(fact). If that was a failover and the consumer has not been connected since, \
                    it has skipped commits and must be resynchronized
                    """)
            }
        }
        return next
    }
}
