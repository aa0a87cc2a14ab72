// Supervises a slow PostgreSQL shutdown: finds what it is waiting for and decides when to escalate.

import PatroniClusterModel
import PatroniSupport

/// Evaluates a shutdown using only the process list and `pg_control`, because a stopping server does not accept
/// queries.
///
/// PostgreSQL shuts down in this order: clients disconnect, the WAL senders become idle, the shutdown checkpoint is
/// written, the senders deliver it, the archiver finishes, and the postmaster exits. A sender whose replica is
/// unreachable blocks this until `wal_sender_timeout` (60 s). Meanwhile the primary serves no clients but keeps the
/// leader lock, so no other member takes over. Only such a sender is terminated, so the shutdown stays clean and
/// reachable replicas still receive all WAL.
package struct StopSupervision: Sendable, Hashable {
    /// A snapshot of the server's processes.
    package struct Look: Sendable, Hashable {
        /// The state in `pg_control`, or nil if the file is currently unreadable.
        package var control: ControlState?
        package var clients: Int
        package var senders: [Sender]
        /// Some processes are stopped (SIGSTOP), and react to nothing but SIGKILL.
        package var isFrozen: Bool
        /// The WAL file that is being archived.
        package var archiving: String?

        package init(
            control: ControlState?, clients: Int = 0, senders: [Sender] = [], isFrozen: Bool = false,
            archiving: String? = nil
        ) {
            self.archiving = archiving
            self.control = control
            self.clients = clients
            self.senders = senders
            self.isFrozen = isFrozen
        }
    }

    /// A WAL sender process.
    package struct Sender: Sendable, Hashable {
        package var pid: Int32
        /// The LSN that has been sent, according to the process title.
        package var position: LSN?

        package init(pid: Int32, position: LSN?) {
            self.pid = pid
            self.position = position
        }
    }

    package enum Step: Sendable, Hashable {
        case wait
        /// Terminate only these processes.
        case endSenders([Int32])
        /// Shut down without a checkpoint. The next start performs crash recovery.
        case stopImmediately(Cause)
        case kill(Cause)
    }

    /// The reason for escalating a shutdown. The raw value is written to the agent's log.
    package enum Cause: String, Sendable, Hashable {
        case limit = "primary_stop_timeout has passed"
        case clients = "clients' sessions don't end"
        case tooLong = "the stop has taken longer than a start may"
        case archive = "archive_command does not end, and everything else is done"
        case frozen = "its processes have been stopped by somebody (SIGSTOP)"
        case disobeyed = "it did not obey an immediate stop"
    }

    /// The timeout for a stalled WAL sender, an immediate shutdown and a frozen server.
    package static let patience: Duration = .seconds(5)
    /// The interval at which a WAL sender is signalled again. After the first signal it tries to notify its replica.
    package static let reminder: Duration = .seconds(1)

    /// How long archiving one file can take when nothing else is pending. The file is archived again after the next
    /// start.
    package static let archivePatience: Duration = .seconds(60)

    /// When the shutdown was requested.
    package var since: Moment
    /// The value of `primary_stop_timeout`, if it applies (HA-147).
    package var limit: Duration?
    /// How long to wait for clients that ignore a fast shutdown, which is `ttl`.
    package var clientLimit: Duration
    /// The maximum duration of the whole shutdown, derived from the start timeout.
    package var ceiling: Duration
    private var immediateSince: Moment?
    private var senders: [Int32: Progress] = [:]
    private var isShutDown = false
    private var quietSince: Moment
    private var archiving: Archiving?

    private struct Archiving: Sendable, Hashable {
        var file: String
        var since: Moment
    }

    private struct Progress: Sendable, Hashable {
        var position: LSN?
        var since: Moment
        var told: Moment?
    }

    /// - Parameter isPrimary: If false, `primary_stop_timeout` does not apply.
    package init(_ mode: StopMode, since: Moment, settings: ClusterSettings, isPrimary: Bool) {
        self.since = since
        limit = isPrimary ? settings.stopLimit : nil
        clientLimit = settings.ttl
        ceiling = max(settings.primaryStartTimeout, .seconds(60))
        immediateSince = mode == .immediate ? since : nil
        quietSince = since
    }

    /// Returns the next step for a snapshot. The caller must perform it immediately, because the next call assumes that
    /// it has been done.
    package mutating func step(_ look: Look, at now: Moment) -> Step {
        note(look, now)
        if let immediateSince {
            if look.isFrozen { return .kill(.frozen) }
            if let limit, now - immediateSince >= limit { return .kill(.limit) }
            return now - immediateSince >= Self.patience && limit == nil ? .kill(.disobeyed) : .wait
        }
        if let cause = reasonForMore(look, now) {
            immediateSince = now
            return cause == .frozen ? .kill(cause) : .stopImmediately(cause)
        }
        // The shutdown checkpoint is being written, and its duration depends on the disk.
        if look.clients > 0 || look.control == .shuttingDown { return .wait }
        let stuck = stuckSenders(look, now).filter { pid in
            senders[pid]?.told.map { now - $0 >= Self.reminder } ?? true
        }
        for pid in stuck { senders[pid]?.told = now }
        return stuck.isEmpty ? .wait : .endSenders(stuck)
    }

    private func reasonForMore(_ look: Look, _ now: Moment) -> Cause? {
        let taken = now - since
        if let limit, taken >= limit { return .limit }
        if look.isFrozen, taken >= Self.patience { return .frozen }
        if look.clients > 0, taken >= clientLimit { return .clients }
        // `pg_control` shows "shut down", so an immediate shutdown loses nothing.
        if isShutDown, look.clients == 0, look.senders.isEmpty, let archiving,
            now - archiving.since >= Self.archivePatience
        {
            return .archive
        }
        return taken >= ceiling ? .tooLong : nil
    }

    private mutating func note(_ look: Look, _ now: Moment) {
        let isShutDown = look.control.map { !$0.isUnclean } ?? self.isShutDown
        if look.clients > 0 || look.control == .shuttingDown || isShutDown != self.isShutDown { quietSince = now }
        self.isShutDown = isShutDown
        // The timer restarts for each file, so an archiver that makes progress is never interrupted.
        if archiving?.file != look.archiving { archiving = look.archiving.map { Archiving(file: $0, since: now) } }
        let known = senders
        senders = [:]
        for sender in look.senders {
            let last = known[sender.pid]
            let hasMoved = last == nil || last?.position != sender.position
            senders[sender.pid] = Progress(
                position: sender.position, since: hasMoved ? now : last.map(\.since) ?? now, told: last?.told)
        }
    }

    /// Returns the WAL senders to terminate. Before the shutdown checkpoint, a single blocked sender delays the
    /// shutdown, so lagging senders are terminated first, and all of them only if that does not help. After the
    /// checkpoint, every stalled sender is terminated.
    private func stuckSenders(_ look: Look, _ now: Moment) -> [Int32] {
        guard now - quietSince >= Self.patience else { return [] }
        let still = senders.filter { now - max($0.value.since, quietSince) >= Self.patience }
        if isShutDown { return still.keys.sorted() }
        if now - quietSince >= Self.patience * 3 { return still.keys.sorted() }
        let furthest = senders.values.compactMap(\.position).max() ?? .zero
        return still.filter { ($0.value.position ?? .zero) < furthest }.keys.sorted()
    }
}

extension ClusterSettings {
    /// The effective `primary_stop_timeout`. It applies only in synchronous mode, where no acknowledged commit can be
    /// lost (HA-147).
    package var stopLimit: Duration? { isSynchronous ? primaryStopTimeout.flatMap { $0 > .zero ? $0 : nil } : nil }
}
