// Maintains `pg_dist_node` while this server is the coordinator's primary (HA-331 to HA-338).

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Applies the updates from ``CitusUpdateQueue`` on a dedicated connection.
actor CitusNodeManager: CitusNodeTable {
    /// Opens a connection to the Citus database.
    typealias ConnectionFactory = @Sendable (_ deadline: Moment) async throws(SQLError) -> SQLConnection

    /// Citus creates every distributed table on a new worker, and reports no progress.
    private static let registrationTimeout = Duration.seconds(86_400)

    private let openConnection: ConnectionFactory
    private let time: any TimeSource
    private let log: Logger
    private var queue = CitusUpdateQueue()
    private var connection: SQLConnection?
    private var processingTask: Task<Void, Never>?
    private var alarm: Alarm?
    /// The callers that are waiting for a `pg_dist_node` update to be applied, keyed by the ID of the update.
    private var waiters: [Int: CheckedContinuation<Void, Never>] = [:]
    /// The number of times that this server has stopped being the primary. The result of an update is ignored if this
    /// number changed while the update ran.
    private var demotionCount = 0
    /// The most recent error. It is kept so that an error that recurs in every periodic update is logged only once.
    private var lastError = ""

    init(time: any TimeSource, logger: Logger, openConnection: @escaping ConnectionFactory) {
        self.openConnection = openConnection
        self.time = time
        log = logger
    }

    /// Queues updates that make `pg_dist_node` match the topology that was read from the DCS at the time `seen`.
    func reconcile(_ desired: [CitusTopology], observedAt seen: Moment) {
        queue.reconcile(desired, readAt: seen)
        startProcessing()
    }

    /// Handles a switchover notification from a Citus worker. For `beforeDemote`, this method waits until the worker's
    /// clients are paused by an unreachable address in `pg_dist_node`. For other notifications, it returns immediately.
    func handle(_ notice: CitusWorkerNotification, topology desired: CitusTopology) async {
        let number = queue.enqueue(notice, desired, at: time.now)
        startProcessing()
        guard notice.kind == .beforeDemote else { return }
        await withCheckedContinuation { waiters[number] = $0 }
    }

    /// Discards all pending work because this server is no longer the primary (HA-336).
    func reset() async {
        demotionCount += 1
        queue = CitusUpdateQueue()
        alarm?.cancel()
        resumeWaiters()
        processingTask?.cancel()
        await processingTask?.value
        await disconnect()
        startProcessing()
    }

    private func startProcessing() {
        alarm?.cancel()
        if processingTask == nil { processingTask = Task { await self.processQueue() } }
    }

    private func processQueue() async {
        defer { processingTask = nil }
        while !Task.isCancelled {
            switch queue.nextStep(at: time.now) {
            case .idle: return
            case .wait(let end):
                alarm = time.alarm(at: end) { [weak self] in Task { await self?.startProcessing() } }
                return
            case .rollBack:
                log.warning(
                    """
                    Citus: timed out waiting for group \(queue.transaction?.group ?? 0) to report its new primary; \
                    rolling back the pg_dist_node update so that blocked queries resume
                    """
                )
                queue.clearTransaction()
                await disconnect()
            case .applyUpdate(let update): await process(update)
            }
        }
    }

    private func process(_ update: CitusUpdateQueue.Update) async {
        let startGeneration = demotionCount
        var isOpen = false
        do throws(SQLError) {
            isOpen = try await apply(update)
            if demotionCount == startGeneration { lastError = "" }
        } catch {
            // Closing the connection makes the server roll back its transaction.
            await disconnect()
            if demotionCount == startGeneration, "\(error)" != lastError {
                lastError = "\(error)"
                let group = update.desired.group
                if error.indicatesDemotion {
                    log.info(
                        """
                        Citus: could not update pg_dist_node because this server is being demoted (the next primary \
                        will make the update): \(error)
                        """
                    )
                } else {
                    log.error("Citus: could not update pg_dist_node for group \(group): \(error)")
                }
            }
        }
        if demotionCount == startGeneration { queue.finish(update, isOpen: isOpen, at: time.now) }
        resumeWaiters()
    }

    /// Applies an update and returns whether its transaction is still open.
    private func apply(_ update: CitusUpdateQueue.Update) async throws(SQLError) -> Bool {
        // Allow the cooldown plus a margin. Citus terminates conflicting statements after the cooldown, so the wait for
        // their locks cannot last much longer.
        let timeout = update.lockCooldown + .seconds(10)
        let deadline = time.now + timeout
        let connection = try await ensureConnected(by: deadline)
        let isOpen = queue.transaction != nil
        let rows = try await connection.query(CitusNodeRow.query, by: deadline).compactMap(CitusNodeRow.init)
        let changes = CitusNodeChanges.changes(
            from: rows, to: update.desired, makesPrimaryUnreachable: update.makesPrimaryUnreachable,
            transactionHasMovedNode: isOpen)
        if changes.isEmpty, !isOpen { return false }
        // Only address changes must be atomic. In nontransactional sync mode, Citus adds no node in a transaction block.
        let movesNode = changes.contains { if case .updateAddress = $0 { true } else { false } }
        let usesTransaction = isOpen || movesNode
        if usesTransaction, !isOpen { try await connection.execute("BEGIN", by: deadline) }
        for change in changes {
            let statement = change.statement(cooldown: update.lockCooldown)
            var limit = time.now + timeout
            if case .add(_, _, isPrimary: true) = change, !usesTransaction {
                limit = time.now + Self.registrationTimeout
            }
            _ = try await connection.query(statement.sql, statement.parameters, by: limit)
        }
        if !usesTransaction { return false }
        if update.keepsTransactionOpen { return true }
        try await connection.execute("COMMIT", by: time.now + timeout)
        return false
    }

    private func ensureConnected(by deadline: Moment) async throws(SQLError) -> SQLConnection {
        if let connection, await connection.isOpen { return connection }
        // Any open transaction was rolled back when the previous connection closed.
        queue.clearTransaction()
        let newConnection = try await openConnection(min(deadline, time.now + .seconds(3)))
        // Commit without waiting for a synchronous standby. Otherwise a failed coordinator standby would keep the
        // worker's clients blocked. Losing the commit is safe, because `pg_dist_node` is reconciled again after every
        // failover.
        try await newConnection.execute("SET synchronous_commit = local", by: deadline)
        connection = newConnection
        return newConnection
    }

    private func disconnect() async {
        let old = connection
        connection = nil
        await old?.close()
    }

    /// Resumes the callers whose update has been applied, abandoned or superseded.
    private func resumeWaiters() {
        let open = Set(queue.updates.map(\.id))
        for number in waiters.keys where !open.contains(number) { waiters.removeValue(forKey: number)?.resume() }
    }
}

extension SQLError {
    /// Whether this error shows that the server is shutting down or has become a replica, as happens in every
    /// switchover of the coordinator. The next primary reconciles `pg_dist_node` again.
    var indicatesDemotion: Bool {
        switch self {
        case .connectionLost, .cancelled, .cannotConnect(.noServerListening, _), .cannotConnect(.startingOrStopping, _):
            true
        // SQLSTATE 25006 is read_only_sql_transaction.
        case .server(let problem): problem.sqlState == "25006"
        case .cannotConnect, .timedOut: false
        }
    }
}
