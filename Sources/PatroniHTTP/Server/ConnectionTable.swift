// Tracks the HTTP server's open connections, and enforces the connection limit and the connection timeouts.

import NIOCore
import PatroniPlatform
import PatroniSupport
import Synchronization

/// The event that is sent to a connection's handler when the connection times out.
struct ConnectionTimeoutEvent: Sendable {}

/// Tracks all open connections of the HTTP server and checks their timeouts with a single timer. With a timer per
/// connection, the cost of each request would grow with the number of connections.
final class ConnectionTable: Sendable {
    private struct Entry {
        let channel: any Channel
        /// Orders idle connections for eviction: a lower number has been idle longer. Nil while a request is being
        /// served.
        var idleSinceSequenceNumber: UInt64?
        var deadline: Moment
    }

    private struct Table {
        var entries: [ObjectIdentifier: Entry] = [:]
        var sequenceNumber: UInt64 = 0
        var nextCheck = Moment.distantFuture
    }

    private let table = Mutex(Table())
    private let time: any TimeSource

    init(time: any TimeSource) { self.time = time }

    var count: Int { table.withLock { $0.entries.count } }
    var channels: [any Channel] { table.withLock { $0.entries.values.map(\.channel) } }
    var idleChannels: [any Channel] {
        table.withLock { $0.entries.values.filter { $0.idleSinceSequenceNumber != nil }.map(\.channel) }
    }

    /// Registers a new connection. If the limit is reached, it first closes a batch of the longest-idle connections,
    /// because finding them one by one is expensive. Returns false if the limit is reached and no connection is idle.
    func admit(_ channel: any Channel, limit: Int, until deadline: Moment) -> Bool {
        let (isAdmitted, evicted) = table.withLock { table -> (Bool, [any Channel]) in
            var evicted: [any Channel] = []
            if table.entries.count >= limit {
                let silent = table.entries.compactMap { entry in
                    entry.value.idleSinceSequenceNumber.map { ($0, entry.key) }
                }
                if silent.isEmpty { return (false, []) }
                for (_, key) in silent.sorted(by: { $0.0 < $1.0 }).prefix(max(1, limit / 64)) {
                    if let entry = table.entries.removeValue(forKey: key) { evicted.append(entry.channel) }
                }
            }
            table.sequenceNumber += 1
            table.entries[ObjectIdentifier(channel)] = Entry(
                channel: channel, idleSinceSequenceNumber: table.sequenceNumber, deadline: deadline)
            return (true, evicted)
        }
        for channel in evicted { channel.close(promise: nil) }
        if isAdmitted { scheduleTimeoutCheck(by: deadline, on: channel.eventLoop) }
        return isAdmitted
    }

    func remove(_ channel: any Channel) {
        table.withLock { _ = $0.entries.removeValue(forKey: ObjectIdentifier(channel)) }
    }

    /// Records whether the connection is idle and sets the time at which it times out.
    func update(_ channel: any Channel, isIdle: Bool, until deadline: Moment) {
        table.withLock { table in
            guard let place = table.entries.index(forKey: ObjectIdentifier(channel)) else { return }
            table.sequenceNumber += 1
            // Keep the original idle time while the connection stays idle, so that a client cannot avoid eviction by
            // sending a partial request.
            let since = isIdle ? table.entries.values[place].idleSinceSequenceNumber ?? table.sequenceNumber : nil
            table.entries.values[place].idleSinceSequenceNumber = since
            table.entries.values[place].deadline = deadline
        }
        scheduleTimeoutCheck(by: deadline, on: channel.eventLoop)
    }

    // MARK: Timeouts

    /// The lower bound limits the cost of many connections. The upper bound limits the lifetime of a superseded timer.
    private static let checkDelays = Duration.milliseconds(200)...Duration.seconds(60)

    /// Ensures that all connections are checked for timeouts by `deadline`.
    private func scheduleTimeoutCheck(by deadline: Moment, on loop: any EventLoop) {
        let now = time.now
        let delay = min(max(deadline - now, Self.checkDelays.lowerBound), Self.checkDelays.upperBound)
        let due = now + delay
        let isEarlier = table.withLock { table in
            defer { table.nextCheck = min(table.nextCheck, due) }
            return due < table.nextCheck
        }
        guard isEarlier else { return }
        loop.scheduleTask(in: .nanoseconds(delay.inNanoseconds)) { [self] in checkTimeouts(dueAt: due, on: loop) }
    }

    private func checkTimeouts(dueAt due: Moment, on loop: any EventLoop) {
        let entries = table.withLock { table -> [Entry] in
            guard table.nextCheck == due else { return [] }
            table.nextCheck = .distantFuture
            return Array(table.entries.values)
        }
        if let earliest = entries.map(\.deadline).min() { scheduleTimeoutCheck(by: earliest, on: loop) }
        let now = time.now
        for entry in entries where entry.deadline <= now {
            entry.channel.pipeline.fireUserInboundEventTriggered(ConnectionTimeoutEvent())
        }
    }
}
