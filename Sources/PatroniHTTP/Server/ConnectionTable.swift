// The open connections: how many there may be, and how long each may stay in one state.

import NIOCore
import PatroniPlatform
import PatroniSupport
import Synchronization

/// Tells a connection that it has stayed in one state for too long.
struct TimeIsUp: Sendable {}

/// One table and one timer for all connections. With a timer for each, every request would cost more, the more connections
/// there are.
final class ConnectionTable: Sendable {
    private struct Entry {
        let channel: any Channel
        /// Since when no request of it has been answered, as a running number; nil while one is.
        var silentSince: UInt64?
        var deadline: Moment
    }

    private struct Table {
        var entries: [ObjectIdentifier: Entry] = [:]
        var clock: UInt64 = 0
        var isWatched = false
    }

    private let table = Mutex(Table())

    var count: Int { table.withLock { $0.entries.count } }
    var channels: [any Channel] { table.withLock { $0.entries.values.map(\.channel) } }
    var silentChannels: [any Channel] {
        table.withLock { $0.entries.values.filter { $0.silentSince != nil }.map(\.channel) }
    }

    /// Takes in a new connection. At the limit those that have been silent longest are closed, several at a time, as finding
    /// them takes a while; false: all are being answered.
    func admit(_ channel: any Channel, limit: Int, until deadline: Moment) -> Bool {
        let (isAdmitted, leaving) = table.withLock { table -> (Bool, [any Channel]) in
            var leaving: [any Channel] = []
            if table.entries.count >= limit {
                let silent = table.entries.compactMap { entry in entry.value.silentSince.map { ($0, entry.key) } }
                if silent.isEmpty { return (false, []) }
                for (_, key) in silent.sorted(by: { $0.0 < $1.0 }).prefix(max(1, limit / 64)) {
                    if let entry = table.entries.removeValue(forKey: key) { leaving.append(entry.channel) }
                }
            }
            table.clock += 1
            table.entries[ObjectIdentifier(channel)] = Entry(
                channel: channel, silentSince: table.clock, deadline: deadline)
            return (true, leaving)
        }
        for channel in leaving { channel.close(promise: nil) }
        return isAdmitted
    }

    func remove(_ channel: any Channel) {
        table.withLock { _ = $0.entries.removeValue(forKey: ObjectIdentifier(channel)) }
    }

    /// The connection enters another state, and may stay in it until `deadline`.
    func move(_ channel: any Channel, isSilent: Bool, until deadline: Moment) {
        table.withLock { table in
            guard let place = table.entries.index(forKey: ObjectIdentifier(channel)) else { return }
            table.clock += 1
            // A silent connection keeps its place in the order until a whole request has come: single bytes are no request.
            let since = isSilent ? table.entries.values[place].silentSince ?? table.clock : nil
            table.entries.values[place].silentSince = since
            table.entries.values[place].deadline = deadline
        }
    }

    // MARK: the clock

    private static let interval: Duration = .milliseconds(200)

    /// Checks all connections a few times a second, as long as there are any.
    func watch(on loop: any EventLoop, _ time: any TimeSource) {
        let isFirst = table.withLock { table in
            defer { table.isWatched = true }
            return !table.isWatched
        }
        if isFirst { lookLater(loop, time) }
    }

    private func lookLater(_ loop: any EventLoop, _ time: any TimeSource) {
        loop.scheduleTask(in: .nanoseconds(Self.interval.inNanoseconds)) { [self] in
            let now = time.now
            let (late, goesOn) = table.withLock { table in
                table.isWatched = !table.entries.isEmpty
                return (table.entries.values.filter { $0.deadline <= now }.map(\.channel), table.isWatched)
            }
            for channel in late { channel.pipeline.fireUserInboundEventTriggered(TimeIsUp()) }
            if goesOn { lookLater(loop, time) }
        }
    }
}
