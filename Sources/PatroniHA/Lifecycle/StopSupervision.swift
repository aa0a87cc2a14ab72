// A stop that takes long: what is it waiting for, and what ends the wait?

import PatroniClusterModel
import PatroniSupport

/// Judges the stop of a server from outside, by its processes and `pg_control` alone: a stopping server answers no
/// queries.
///
/// PostgreSQL stops in this order: clients go, standbys' senders fall quiet, the last checkpoint is written, the senders
/// deliver it, the archiver saves what it has, the postmaster ends. A sender whose standby can't be reached neither falls
/// quiet nor finishes before `wal_sender_timeout` (60 s). Meanwhile the primary serves no client, and keeps its key, so that
/// no other member takes over. Such a sender is ended alone: the stop stays clean, and standbys that can be reached still get
/// everything.
package struct StopSupervision: Sendable, Hashable {
    /// What one look at the processes shows.
    package struct Look: Sendable, Hashable {
        /// Nil when `pg_control` can't be read just now.
        package var control: ControlState?
        package var clients: Int
        package var senders: [Sender]
        /// Some processes are stopped (SIGSTOP), and react to nothing but SIGKILL.
        package var isFrozen: Bool
        /// The WAL file that the archiver is saving.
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

    /// A process that streams to a standby.
    package struct Sender: Sendable, Hashable {
        package var pid: Int32
        /// How far it has sent, by its process title.
        package var position: LSN?

        package init(pid: Int32, position: LSN?) {
            self.pid = pid
            self.position = position
        }
    }

    package enum Step: Sendable, Hashable {
        case wait
        /// End these processes, no others.
        case endSenders([Int32])
        /// Stop without a checkpoint; crash recovery follows.
        case stopImmediately(Cause)
        case kill(Cause)
    }

    /// Why a stop gets harder; the raw value is for the agent's log.
    package enum Cause: String, Sendable, Hashable {
        case limit = "primary_stop_timeout has passed"
        case clients = "clients' sessions don't end"
        case tooLong = "the stop has taken longer than a start may"
        case archive = "archive_command does not end, and everything else is done"
        case frozen = "its processes have been stopped by somebody (SIGSTOP)"
        case disobeyed = "it did not obey an immediate stop"
    }

    /// How long a sender may stand still, an immediate stop may take, and a frozen server is waited for.
    package static let patience: Duration = .seconds(5)
    /// A sender that is told to end first tries to tell its standby. After this time it is told again.
    package static let reminder: Duration = .seconds(1)

    /// How long one file may take the archiver when nothing else is waited for. It is saved again after the next start.
    package static let archivePatience: Duration = .seconds(60)

    /// When the stop was ordered.
    package var since: Moment
    /// `primary_stop_timeout`, where it applies (HA-147).
    package var limit: Duration?
    /// How long clients that ignore a fast stop are waited for: `ttl`.
    package var clientLimit: Duration
    /// How long anything may take: as long as a start may.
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

    /// - Parameter isPrimary: a standby's stop is never cut short by `primary_stop_timeout`.
    package init(_ mode: StopMode, since: Moment, settings: ClusterSettings, isPrimary: Bool) {
        self.since = since
        limit = isPrimary ? settings.stopLimit : nil
        clientLimit = settings.ttl
        ceiling = max(settings.primaryStartTimeout, .seconds(60))
        immediateSince = mode == .immediate ? since : nil
        quietSince = since
    }

    /// Judges one look. A step is carried out at once; asking again comes to the next one.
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
        // The last checkpoint is being written; that takes as long as the disk takes.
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
        // "Shut down" stands in pg_control, so an immediate stop loses nothing.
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
        // An archiver that gets on has a new file each time, and is never cut short.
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

    /// Before the last checkpoint a single sender that does not fall quiet holds up the stop. Senders that lag behind others are
    /// ended first, and all of them only when that did not help. After the checkpoint every sender that stands still is ended.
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
    /// `primary_stop_timeout` counts in synchronous mode only: nothing acknowledged can be lost there (HA-147).
    package var stopLimit: Duration? { isSynchronous ? primaryStopTimeout.flatMap { $0 > .zero ? $0 : nil } : nil }
}
