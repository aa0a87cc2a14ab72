// Connects to whichever of several addresses accepts first. Attempts are staggered, so an unresponsive address does not
// block later ones, and earlier attempts can still succeed.

import CLibpq
import Glibc
import PatroniSupport

/// The concurrent attempts to connect to the addresses of one connection string. `SQLConnection` polls their sockets.
struct ConnectionRace {
    private struct PendingConnection {
        var handle: LibpqHandle
        var status = PGRES_POLLING_WRITING

        var socket: pollfd {
            let events = status == PGRES_POLLING_READING ? POLLIN : POLLOUT
            return pollfd(fd: PQsocket(handle.pgConn), events: Int16(events), revents: 0)
        }
    }

    private var unstartedAttempts: ArraySlice<ConnectionString>
    private var runningAttempts: [PendingConnection] = []
    private var failures: [SQLError] = []
    /// The time at which the next attempt starts, even if earlier attempts are still in progress.
    private var nextAttemptTime = Moment(nanoseconds: 0)

    init(_ attempts: [ConnectionString]) { unstartedAttempts = attempts[...] }

    var sockets: [pollfd] { runningAttempts.map(\.socket) }

    /// Starts the connection attempts that are due, and returns the time until which the caller should wait for a
    /// response. Throws if all attempts have failed.
    mutating func startDueAttempts(at now: Moment, by deadline: Moment) throws(SQLError) -> Moment {
        while runningAttempts.isEmpty || now >= nextAttemptTime, let next = unstartedAttempts.popFirst() {
            guard let handle = LibpqHandle.startConnecting(next) else {
                throw .cannotConnect(.other, message: "out of memory")
            }
            // Verbose mode adds the SQLSTATE to the message, which is the only way to obtain it before the connection
            // is established.
            PQsetErrorVerbosity(handle.pgConn, PQERRORS_VERBOSE)
            if PQstatus(handle.pgConn) == CONNECTION_BAD {
                failures.append(handle.connectError)
                continue
            }
            runningAttempts.append(PendingConnection(handle: handle))
            let timeSlice = (deadline - now) / (unstartedAttempts.count + 1)
            nextAttemptTime =
                now
                + min(timeSlice, next["connect_timeout"].flatMap { Int($0) }.map { .seconds(max(2, $0)) } ?? timeSlice)
        }
        if runningAttempts.isEmpty { throw combinedError }
        return unstartedAttempts.isEmpty ? deadline : min(deadline, nextAttemptTime)
    }

    /// Advances the attempts whose socket is ready, and returns the first that has connected.
    mutating func advanceReadyAttempts(polledSockets sockets: [pollfd]) -> LibpqHandle? {
        var stillRunning: [PendingConnection] = []
        for (var attempt, socket) in zip(runningAttempts, sockets) {
            if socket.revents != 0 { attempt.status = PQconnectPoll(attempt.handle.pgConn) }
            if attempt.status == PGRES_POLLING_OK { return attempt.handle }
            if attempt.status == PGRES_POLLING_FAILED || PQstatus(attempt.handle.pgConn) == CONNECTION_BAD {
                failures.append(attempt.handle.connectError)
            } else {
                stillRunning.append(attempt)
            }
        }
        runningAttempts = stillRunning
        return nil
    }

    /// The error to throw at the deadline. It includes the addresses that have not responded.
    var timeoutError: SQLError {
        var all = self
        all.failures += runningAttempts.map {
            .cannotConnect(.timedOut, message: "connection to \($0.handle.hostAndPort) timed out")
        }
        return all.combinedError
    }

    /// A single error with the messages of all failed attempts. Its kind comes from the most informative failure. For
    /// example, a rejected login outranks a timeout, because a rejection proves that a server is running.
    private var combinedError: SQLError {
        var kind = SQLError.ConnectFailure.other
        var messages: [String] = []
        for case .cannotConnect(let found, let message) in failures {
            if found.reportingPriority > kind.reportingPriority { kind = found }
            if !messages.contains(message) { messages.append(message) }
        }
        return .cannotConnect(
            kind, message: messages.isEmpty ? "no address to connect to" : messages.joined(separator: "; "))
    }
}

extension SQLError.ConnectFailure {
    fileprivate var reportingPriority: Int {
        switch self {
        case .startingOrStopping, .authenticationFailed, .tooManyConnections, .rejectedByServer: 3
        case .timedOut: 2
        case .noServerListening: 1
        case .other: 0
        }
    }
}
