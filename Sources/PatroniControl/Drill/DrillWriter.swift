// The client of a drill, which continuously inserts rows on the current primary and records which ones were
// acknowledged.

import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import Synchronization

final class DrillWriter: Sendable {
    struct AcknowledgedRow: Sendable, Hashable {
        var number: Int64
        var acknowledgedAt: Moment
    }

    private struct State {
        var acknowledgedRows: [AcknowledgedRow] = []
        var isStopped = false
        var lastError: String?
    }

    private let state = Mutex(State())
    private let connectionString: String
    private let table: DrillTable
    private let time: any TimeSource

    /// Creates a writer. The connection string must always resolve to the current primary.
    init(_ connectionString: String, table: DrillTable, time: any TimeSource) {
        self.connectionString = connectionString
        self.table = table
        self.time = time
    }

    var acknowledgedRows: [AcknowledgedRow] { state.withLock { $0.acknowledgedRows } }
    /// Why the last write failed.
    var lastError: String? { state.withLock { $0.lastError } }
    func stop() { state.withLock { $0.isStopped = true } }

    /// Inserts a row every 10 ms until ``stop()`` is called. This interval measures downtime precisely but causes
    /// little load.
    func run() async {
        var (connection, number) = (SQLConnection?.none, Int64(0))
        while !state.withLock({ $0.isStopped }) {
            do throws(SQLError) {
                let open =
                    if let connection { connection } else {
                        try await SQLConnection.openClientSession(connectionString)
                    }
                connection = open
                number += 1
                _ = try await open.executeClientScript(table.insertSQL(number))
                let row = AcknowledgedRow(number: number, acknowledgedAt: time.now)
                state.withLock { $0.acknowledgedRows.append(row) }
                await time.sleep(until: time.now + .milliseconds(10))
            } catch {
                state.withLock { $0.lastError = error.singleLineMessage }
                await connection.take()?.close()
                await time.sleep(until: time.now + .milliseconds(30))
            }
        }
        await connection?.close()
    }

    /// Executes a statement on a separate connection, retrying until it succeeds or `limit` has passed.
    func execute(_ statement: String, within limit: Duration) async throws(ControlError) -> SQLResult {
        let end = time.now + limit
        while true {
            do throws(SQLError) {
                return try await SQLConnection.openClientSession(connectionString).executeClientScript(statement)
            } catch {
                if time.now >= end {
                    throw .failed("could not access the drill's test table: \(error.singleLineMessage)")
                }
            }
            await time.sleep(until: time.now + .milliseconds(200))
        }
    }
}
