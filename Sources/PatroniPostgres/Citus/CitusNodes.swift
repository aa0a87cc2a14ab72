// Maintains `pg_dist_node` while this server is the coordinator's primary (HA-331 to HA-338).

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Applies the updates from ``CitusUpdateQueue`` on a dedicated connection.
actor CitusNodes: CitusNodeTable {
    /// Opens a connection to the Citus database.
    typealias Opening = @Sendable (_ deadline: Moment) async throws(SQLError) -> SQLConnection

    private let open: Opening
    private let time: any TimeSource
    private let log: Logger
    private var keeper = CitusKeeper()
    private var connection: SQLConnection?
    private var work: Task<Void, Never>?
    private var alarm: Alarm?
    /// The callers that are waiting for an update, keyed by its ID.
    private var waiting: [Int: CheckedContinuation<Void, Never>] = [:]
    /// Incremented when this server stops being the primary. The results of work started in an earlier generation are
    /// ignored.
    private var era = 0
    /// The most recent error. It is logged only once, although it recurs with every comparison.
    private var complaint = ""

    init(time: any TimeSource, logger: Logger, open: @escaping Opening) {
        self.open = open
        self.time = time
        log = logger
    }

    /// Queues the periodic comparison with the topology that was read from the DCS at `seen`.
    func compare(_ wanted: [CitusTopology], seen: Moment) {
        keeper.compare(wanted, seen: seen)
        goOn()
    }

    /// Handles a worker's notice. If the worker is about to stop its primary, this waits until that primary is hidden
    /// and clients are blocked. Otherwise it returns immediately.
    func take(_ notice: CitusNotice, _ wanted: CitusTopology) async {
        let number = keeper.take(notice, wanted, at: time.now)
        goOn()
        guard notice.kind == .beforeDemote else { return }
        await withCheckedContinuation { waiting[number] = $0 }
    }

    /// Discards all pending work because this server is no longer the primary (HA-336).
    func forget() async {
        era += 1
        keeper = CitusKeeper()
        alarm?.callOff()
        releaseWaiting()
        work?.cancel()
        await work?.value
        await disconnect()
        goOn()
    }

    private func goOn() {
        alarm?.callOff()
        if work == nil { work = Task { await self.workOff() } }
    }

    private func workOff() async {
        defer { work = nil }
        while !Task.isCancelled {
            switch keeper.next(at: time.now) {
            case .nothing: return
            case .wait(let end):
                alarm = time.alarm(at: end) { [weak self] in Task { await self?.goOn() } }
                return
            case .rollBack:
                log.warning(
                    "Citus: group \(keeper.transaction?.group ?? 0) has not told of its new primary in time; statements that waited for it go on"
                )
                keeper.transactionEnded()
                await disconnect()
            case .change(let order): await carryOut(order)
            }
        }
    }

    private func carryOut(_ order: CitusKeeper.Order) async {
        let began = era
        var isOpen = false
        do throws(SQLError) {
            isOpen = try await change(order)
            if era == began { complaint = "" }
        } catch {
            // Closing the connection makes the server roll back its transaction.
            await disconnect()
            if era == began, "\(error)" != complaint {
                complaint = "\(error)"
                let group = order.wanted.group
                if error.isEndOfPrimary {
                    log.info(
                        "Citus: this server stops being the primary, so the next one changes pg_dist_node: \(error)")
                } else {
                    log.error("Citus: pg_dist_node could not be changed for group \(group): \(error)")
                }
            }
        }
        if era == began { keeper.ended(order, isOpen: isOpen, at: time.now) }
        releaseWaiting()
    }

    /// Applies an update and returns whether its transaction is still open.
    private func change(_ order: CitusKeeper.Order) async throws(SQLError) -> Bool {
        // Citus terminates running statements after the cooldown, so a lock wait cannot last much longer.
        let deadline = time.now + order.cooldown + .seconds(10)
        let connection = try await connected(by: deadline)
        let isOpen = keeper.transaction != nil
        let rows = try await connection.query(CitusNodeRow.query, by: deadline).compactMap(CitusNodeRow.init)
        let changes = CitusNodeChanges.between(
            rows, and: order.wanted, isHidden: order.hidesPrimary, hasMoved: isOpen)
        if changes.isEmpty, !isOpen { return false }
        if !isOpen { try await connection.execute("BEGIN", by: deadline) }
        for change in changes {
            let statement = change.statement(cooldown: order.cooldown)
            _ = try await connection.query(statement.sql, statement.parameters, by: deadline)
        }
        if order.isPreparation { return true }
        try await connection.execute("COMMIT", by: deadline)
        return false
    }

    private func connected(by deadline: Moment) async throws(SQLError) -> SQLConnection {
        if let connection, await connection.isOpen { return connection }
        // The transaction ended with the old connection.
        keeper.transactionEnded()
        let made = try await open(min(deadline, time.now + .seconds(3)))
        // `pg_dist_node` is reconciled after every failover, so its changes need no synchronous standby. A coordinator
        // standby that is down, as after a failover, must not block the clients of a worker.
        try await made.execute("SET synchronous_commit = local", by: deadline)
        connection = made
        return made
    }

    private func disconnect() async {
        let old = connection
        connection = nil
        await old?.close()
    }

    /// Resumes the callers whose update has been applied, abandoned or superseded.
    private func releaseWaiting() {
        let open = Set(keeper.orders.map(\.number))
        for number in waiting.keys where !open.contains(number) { waiting.removeValue(forKey: number)?.resume() }
    }
}

extension SQLError {
    /// Whether the server is shutting down or has become a replica, as in every switchover of the coordinator. The next
    /// primary reconciles `pg_dist_node` again.
    var isEndOfPrimary: Bool {
        switch self {
        case .connectionLost, .cancelled, .cannotConnect(.refused, _), .cannotConnect(.startingUp, _): true
        // SQLSTATE 25006 is read_only_sql_transaction.
        case .server(let complaint): complaint.sqlState == "25006"
        case .cannotConnect, .timedOut: false
        }
    }
}
