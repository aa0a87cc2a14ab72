// Connects to whichever of several addresses accepts first. Attempts are staggered, so an unresponsive address does not
// block later ones, and earlier attempts can still succeed.

import CLibpq
import Glibc
import PatroniSupport

/// The connection attempts in progress. The connection's actor polls their sockets.
struct ConnectionRace {
    private struct Runner {
        var handle: LibpqHandle
        var status = PGRES_POLLING_WRITING

        var socket: pollfd {
            let events = status == PGRES_POLLING_READING ? POLLIN : POLLOUT
            return pollfd(fd: PQsocket(handle.pg), events: Int16(events), revents: 0)
        }
    }

    private var waiting: ArraySlice<ConnectionString>
    private var running: [Runner] = []
    private var failures: [SQLError] = []
    /// The time at which the next attempt starts, even if earlier attempts are still in progress.
    private var nextTurn = Moment(nanoseconds: 0)

    init(_ attempts: [ConnectionString]) { waiting = attempts[...] }

    var sockets: [pollfd] { running.map(\.socket) }

    /// Starts the attempts that are due and returns how long to wait for a response. Throws if all attempts have
    /// failed.
    mutating func proceed(at now: Moment, by deadline: Moment) throws(SQLError) -> Moment {
        while running.isEmpty || now >= nextTurn, let next = waiting.popFirst() {
            guard let handle = LibpqHandle.start(next) else { throw .cannotConnect(.other, message: "out of memory") }
            // Verbose mode adds the SQLSTATE to the message, which is the only way to obtain it before the connection
            // is established.
            PQsetErrorVerbosity(handle.pg, PQERRORS_VERBOSE)
            if PQstatus(handle.pg) == CONNECTION_BAD {
                failures.append(handle.connectError)
                continue
            }
            running.append(Runner(handle: handle))
            let share = (deadline - now) / (waiting.count + 1)
            nextTurn =
                now + min(share, next["connect_timeout"].flatMap { Int($0) }.map { .seconds(max(2, $0)) } ?? share)
        }
        if running.isEmpty { throw failure }
        return waiting.isEmpty ? deadline : min(deadline, nextTurn)
    }

    /// Advances the attempts whose socket is ready, and returns the first that has connected.
    mutating func advance(_ sockets: [pollfd]) -> LibpqHandle? {
        var left: [Runner] = []
        for (var runner, socket) in zip(running, sockets) {
            if socket.revents != 0 { runner.status = PQconnectPoll(runner.handle.pg) }
            if runner.status == PGRES_POLLING_OK { return runner.handle }
            if runner.status == PGRES_POLLING_FAILED || PQstatus(runner.handle.pg) == CONNECTION_BAD {
                failures.append(runner.handle.connectError)
            } else {
                left.append(runner)
            }
        }
        running = left
        return nil
    }

    /// The error to throw at the deadline. It includes the addresses that have not responded.
    var silence: SQLError {
        var all = self
        all.failures += running.map {
            .cannotConnect(.timedOut, message: "no answer from \($0.handle.host) in time")
        }
        return all.failure
    }

    /// All failures combined into one error of the most informative kind. For example, a rejected login proves that a
    /// server is running.
    private var failure: SQLError {
        var kind = SQLError.ConnectFailure.other
        var messages: [String] = []
        for case .cannotConnect(let found, let message) in failures {
            if found.weight > kind.weight { kind = found }
            if !messages.contains(message) { messages.append(message) }
        }
        return .cannotConnect(kind, message: messages.isEmpty ? "no address" : messages.joined(separator: "; "))
    }
}

extension SQLError.ConnectFailure {
    fileprivate var weight: Int {
        switch self {
        case .startingUp, .authentication, .tooManyConnections, .denied: 3
        case .timedOut: 2
        case .refused: 1
        case .other: 0
        }
    }
}
