// Keeps `pg_dist_node` right while this server is the coordinator's primary (HA-331 to HA-338).

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Does what ``CitusKeeper`` says, on a connection of its own.
actor CitusNodes: CitusNodeTable {
    /// Opens a connection to the database that Citus is in.
    typealias Opening = @Sendable (_ deadline: Moment) async throws(SQLError) -> SQLConnection

    private let open: Opening
    private let time: any TimeSource
    private let log: Logger
    private var keeper = CitusKeeper()
    private var connection: SQLConnection?
    private var work: Task<Void, Never>?
    private var alarm: Alarm?
    /// The callers that wait for an order, by its number.
    private var waiting: [Int: CheckedContinuation<Void, Never>] = [:]
    /// Grows when this server stops being the primary: work that began before is void.
    private var era = 0
    /// The last problem: it is logged once, though it comes back with every comparison.
    private var complaint = ""

    init(time: any TimeSource, logger: Logger, open: @escaping Opening) {
        self.open = open
        self.time = time
        log = logger
    }

    /// The regular comparison with what the store said at `seen`.
    func compare(_ wanted: [CitusTopology], seen: Moment) {
        keeper.compare(wanted, seen: seen)
        goOn()
    }

    /// Returns at once, except for a worker that is about to stop its primary: then it returns when that primary is hidden, and
    /// clients wait.
    func take(_ notice: CitusNotice, _ wanted: CitusTopology) async {
        let number = keeper.take(notice, wanted, at: time.now)
        goOn()
        guard notice.kind == .beforeDemote else { return }
        await withCheckedContinuation { waiting[number] = $0 }
    }

    /// Another server is the primary from now on, or none (HA-336).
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
            // The server rolls back all changes of a connection that is closed.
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

    /// Returns whether a transaction is open afterwards.
    private func change(_ order: CitusKeeper.Order) async throws(SQLError) -> Bool {
        // Citus ends running statements after the cooldown, so no lock takes much longer.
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
        // `pg_dist_node` is compared anew after each failover, so no standby has to confirm its changes. A standby of the
        // coordinator that is gone, as it is after a failover, must not keep the clients of a worker waiting.
        try await made.execute("SET synchronous_commit = local", by: deadline)
        connection = made
        return made
    }

    private func disconnect() async {
        let old = connection
        connection = nil
        await old?.close()
    }

    /// Resumes the callers whose order is not open any more: done, given up or replaced by a newer one.
    private func releaseWaiting() {
        let open = Set(keeper.orders.map(\.number))
        for number in waiting.keys where !open.contains(number) { waiting.removeValue(forKey: number)?.resume() }
    }
}

extension SQLError {
    /// The server stops, or has become a standby, as in every switchover of the coordinator. The next primary compares
    /// `pg_dist_node` anew.
    var isEndOfPrimary: Bool {
        switch self {
        case .connectionLost, .cancelled, .cannotConnect(.refused, _), .cannotConnect(.startingUp, _): true
        // read_only_sql_transaction
        case .server(let complaint): complaint.sqlState == "25006"
        case .cannotConnect, .timedOut: false
        }
    }
}
