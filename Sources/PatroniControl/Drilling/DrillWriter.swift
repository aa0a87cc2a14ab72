// The client of a drill: writes row after row through the current primary, and knows which rows were acknowledged.

import PatroniPlatform
import PatroniSupport
import Synchronization

final class DrillWriter: Sendable {
    struct Row: Sendable, Hashable {
        var number: Int64
        var at: Moment
    }

    private struct State {
        var acknowledged: [Row] = []
        var isOver = false
        var complaint: String?
    }

    private let state = Mutex(State())
    private let target: String
    private let table: String
    private let time: any TimeSource

    /// `target`: a connection string that leads to the current primary.
    init(_ target: String, table: String, time: any TimeSource) {
        self.target = target
        self.table = table
        self.time = time
    }

    var acknowledged: [Row] { state.withLock { $0.acknowledged } }
    /// Why the last write failed.
    var complaint: String? { state.withLock { $0.complaint } }
    func end() { state.withLock { $0.isOver = true } }

    /// Returns after ``end()``. The pauses between rows are short enough to measure with, and long enough to cause no load.
    func run() async {
        await offPool { [self] in
            var (connection, number) = (LoadedLibpq?.none, Int64(0))
            while !state.withLock({ $0.isOver }) {
                do throws(LoadedLibpq.Failure) {
                    let open = if let connection { connection } else { try LoadedLibpq(conninfo: target) }
                    connection = open
                    number += 1
                    _ = try open.run("INSERT INTO \(table) VALUES (\(number))")
                    let row = Row(number: number, at: time.now)
                    state.withLock { $0.acknowledged.append(row) }
                    OwnThread.pause(.milliseconds(10))
                } catch {
                    state.withLock { $0.complaint = error.text }
                    connection?.close()
                    connection = nil
                    OwnThread.pause(.milliseconds(30))
                }
            }
            connection?.close()
        }
    }

    /// A statement on a connection of its own, tried until it works.
    func ask(_ statement: String, within limit: Duration) async throws(ControlError) -> LoadedLibpq.Result {
        let end = time.now + limit
        while true {
            do throws(LoadedLibpq.Failure) {
                return try await offPool { [target] () throws(LoadedLibpq.Failure) in
                    let connection = try LoadedLibpq(conninfo: target)
                    defer { connection.close() }
                    return try connection.run(statement)
                }
            } catch {
                if time.now >= end { throw .failed("the drill's own client: \(error.text)") }
            }
            await time.sleep(until: time.now + .milliseconds(200))
        }
    }
}

extension LoadedLibpq.Failure {
    var text: String {
        switch self {
        case .noConnection(let text), .refused(_, let text): text.split(separator: "\n").joined(separator: " ")
        }
    }
}
