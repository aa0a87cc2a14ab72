// Detects a synchronous standby that is connected but does not confirm any WAL.

import PatroniClusterModel
import PatroniSupport

/// Detects a standby that has confirmed none of its pending WAL for half of ``ClusterSettings/ttl``. Such a standby is
/// removed from the synchronous standbys until it has caught up.
///
/// If packets are lost only from a standby to the primary, the standby's state remains `streaming`. Commits then hang
/// until TCP or `wal_sender_timeout` times out. This check runs every second and removes the standby within `ttl`, so a
/// lost standby never blocks writes for longer than a lost primary would.
///
/// A standby that flushes no WAL at all, or whose agent has also stopped accepting heartbeats, is ``unresponsive`` much
/// sooner. It is then replaced if another standby is working.
package struct StalledStandbyDetector: Sendable, Hashable {
    private struct StandbyRecord: Sendable, Hashable {
        /// The normalized member name.
        var name: String
        var confirmedLSN = LSN.zero
        /// When the standby last made progress, if it has unconfirmed WAL.
        var unconfirmedWALSince: Moment?
        var flushedLSN = LSN.zero
        /// When the standby last flushed WAL, if it has more to flush. Unlike the replay LSN, which `remote_apply`
        /// requires, a standby reports every change of its flush LSN immediately.
        var unflushedWALSince: Moment?
        /// The LSN that a stalled standby must confirm before it can be synchronous again.
        var catchUpTarget: LSN?
        /// The LSN that an unresponsive standby must confirm before it counts as responsive again.
        var recoveryTarget: LSN?
    }

    private var entries: [StandbyRecord] = []

    package init() {}

    /// How long a standby can go without confirming pending WAL.
    package static func timeout(_ settings: ClusterSettings) -> Duration { settings.ttl / 2 }

    /// The time without an accepted heartbeat after which a standby can be unresponsive. It tolerates two lost heartbeats.
    package static let heartbeatTimeout = Heartbeat.period * 3

    /// The time without flushing any pending WAL after which a standby is unresponsive, even if its agent works.
    package static let flushTimeout = Duration.seconds(2)

    /// The standbys whose nodes have probably failed, or whose PostgreSQL is probably frozen.
    package var unresponsive: Set<String> { Set(entries.lazy.filter { $0.recoveryTarget != nil }.map(\.name)) }

    func confirmedLSN(of name: String) -> LSN? { entries.first { $0.name == name }?.confirmedLSN }

    /// The standbys that commits must not wait for.
    package var stalled: Set<String> { Set(entries.lazy.filter { $0.catchUpTarget != nil }.map(\.name)) }

    package func isStalled(_ name: MemberName) -> Bool {
        entries.contains { $0.catchUpTarget != nil && $0.name == name.lowercasedApplicationName }
    }

    mutating func update(_ view: SynchronousReplication.StepInput) {
        var found: [(name: String, position: LSN, flushed: LSN)] = []
        for stream in view.status.streams {
            guard let position = stream.confirmedLSN(forSynchronousCommit: view.status.synchronousCommitLevel) else {
                continue
            }
            let name = stream.name.lowercasedApplicationName
            if let place = found.firstIndex(where: { $0.name == name }) {
                found[place].position = max(found[place].position, position)
                found[place].flushed = max(found[place].flushed, stream.flushed ?? position)
            } else {
                found.append((name, position, stream.flushed ?? position))
            }
        }
        let end = view.status.endOfWAL
        // The state of a disconnected standby is discarded, so it starts fresh when it reconnects.
        entries = found.map { name, position, flushed in
            var entry = entries.first { $0.name == name } ?? StandbyRecord(name: name)
            if position >= end {
                entry.unconfirmedWALSince = nil
            } else if position > entry.confirmedLSN || entry.unconfirmedWALSince == nil {
                entry.unconfirmedWALSince = view.now
            }
            entry.confirmedLSN = position
            if let since = entry.unconfirmedWALSince, view.now - since >= Self.timeout(view.settings) {
                entry.catchUpTarget = entry.catchUpTarget ?? end
            }
            if let least = entry.catchUpTarget, position >= least { entry.catchUpTarget = nil }
            if let since = entry.unconfirmedWALSince, view.now - since >= Heartbeat.period,
                let age = view.heartbeatAges[name], age >= Self.heartbeatTimeout
            {
                entry.recoveryTarget = entry.recoveryTarget ?? end
            }
            let isFlushing = flushed > entry.flushedLSN
            entry.unflushedWALSince = flushed >= end ? nil : isFlushing ? view.now : entry.unflushedWALSince ?? view.now
            entry.flushedLSN = flushed
            if let since = entry.unflushedWALSince, view.now - since >= Self.flushTimeout {
                entry.recoveryTarget = entry.recoveryTarget ?? end
            }
            if let least = entry.recoveryTarget, position >= least { entry.recoveryTarget = nil }
            return entry
        }
    }
}
