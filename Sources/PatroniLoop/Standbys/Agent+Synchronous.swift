// Synchronous replication in the agent: takes the steps that the core decides, and asks to be released before a stop.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// What the agent remembers of the standbys that commits wait for.
struct SynchronousStandbys: Sendable {
    /// Decides what comes next.
    var steps = SynchronousReplication()
    /// Until then synchronous standbys have time to come back to a new primary (HA-191).
    private(set) var graceUntil: Moment?
    /// The names that the agent's log last said.
    private var saidNames: SynchronousNames?
    /// Asks the leader to let no commit wait for this member any more (HA-155).
    private(set) var asksForRelease = false

    mutating func startAnew() { steps = SynchronousReplication() }
    mutating func giveTime(until end: Moment) { graceUntil = end }
    mutating func asksForRelease(_ isAsking: Bool) { asksForRelease = isAsking }
    mutating func forgetNames() { saidNames = nil }

    /// This standby keeps the names that it already bears.
    mutating func promotionBegins() {
        let isReady = steps.isReady
        startAnew()
        steps.isReady = isReady
    }

    mutating func isNews(_ names: SynchronousNames) -> Bool {
        defer { saidNames = names }
        return names != saidNames
    }
}

extension Agent {
    /// How long one turn waits for standbys to catch up.
    private static let patience: Duration = .seconds(2)

    /// How often a leading primary looks at its synchronous standbys between turns: while one is gone, commits hang.
    private static let watchPause: Duration = .seconds(1)

    /// Sleeps until something happens, at most until `end`. Meanwhile a leading primary watches its synchronous standbys.
    func rest(until end: Moment) async {
        var end = end
        while true {
            let watches = settings.managesSynchronousStandbys && lease.isValid(at: now) && look.status.isPrimary
            let next = watches ? min(end, now + Self.watchPause) : end
            let cause = await wakeUps.wait(until: next, time: parts.time)
            pace.woken(by: cause)
            if cause != nil || now >= end { return }
            if let soon = await keepSynchronous(until: min(end, now + Self.watchPause)) { end = min(end, now + soon) }
        }
    }

    /// After a turn of a leading primary, in maintenance mode too (HA-168).
    func keepSynchronous() async -> Duration? { await keepSynchronous(until: now + Self.patience) }

    /// Returns how soon to look again while things are not as they should be.
    private func keepSynchronous(until end: Moment) async -> Duration? {
        guard cluster?.leader?.name == me, look.status.isPrimary else {
            // The promotion has settled the synchronous standbys, and the new primary continues from there.
            if job?.job != .promote { synchronous.startAnew() }
            await standReady()
            return nil
        }
        while lease.isValid(at: now), job == nil, let cluster {
            guard settings.managesSynchronousStandbys || !cluster.sync.isEmpty || synchronous.steps.hasTried else {
                return await giveNamesBack() ? nil : .seconds(1)
            }
            if settings.isSynchronous, contact.allowance.successors.isExposed { return .milliseconds(100) }
            guard let status = await parts.server.synchronous.synchronousStatus(by: now + Self.lookLimit) else {
                return retryPause
            }
            let view = SynchronousReplication.View(
                me: me, settings: settings, members: cluster.members, sync: cluster.sync, status: status, now: now,
                graceUntil: synchronous.graceUntil)
            let (progress, strangers) = (synchronous.steps.progress, synchronous.steps.strangers)
            let step = synchronous.steps.step(view)
            reportStalled(since: progress, view)
            reportStrangers(since: strangers)
            switch step {
            case .steady: return nil
            case .useConfigured: return await giveNamesBack() ? nil : .seconds(1)
            case .publish(let state, let cause):
                guard await write(state, over: cluster.sync, because: cause) else { return .seconds(1) }
            case .setNames(let names):
                guard await set(names) else { return .seconds(1) }
            case .wait: await parts.time.sleep(until: now + .milliseconds(50))
            }
            if now >= end { return .seconds(1) }
        }
        return nil
    }

    /// Compare-and-swap of `/sync`; what this agent derives from the key follows.
    func writeSync(_ state: SyncState, ifVersion version: KeyVersion?) async -> WriteOutcome {
        // `/sync` promises that no acknowledged commit is lost, which a takeover by `successors` would break.
        if !state.isEmpty, contact.allowance.successors.isExposed {
            return .unknown(StoreFailure(.unavailable, "standbys that commits don't wait for may still take over"))
        }
        let outcome = await parts.store.writeSync(state, ifVersion: version, by: storeDeadline())
        synchronous.steps.learned(outcome)
        await wrote(TakeoverList(state), outcome)
        if case .written(let written?) = outcome {
            storeSight.wrote(state, version: written)
        }
        return outcome
    }

    /// Writes one step and logs its reason. Returns false when the next step needs a fresh look.
    private func write(
        _ state: SyncState, over old: SyncState, because cause: SynchronousReplication.Cause
    ) async -> Bool {
        let outcome = await writeSync(state, ifVersion: old.version)
        let text = cause.text(me: me, from: old, to: state)
        switch outcome {
        case .written(let version):
            log.info("\(text)")
            guard version != nil else { return false }
            publishStatusBoard()
            return true
        case .conflict:
            log.info("Synchronous replication key updated by someone else")
            wakeUps.wake(.synchronous)
        case .unknown(let failure): log.warning("Updating sync state failed: \(failure)")
        }
        return false
    }

    private func reportStalled(since before: ConfirmationProgress, _ view: SynchronousReplication.View) {
        for stream in view.status.streams where synchronous.steps.progress.isStalled(stream.name) {
            guard !stream.isStranger, !before.isStalled(stream.name) else { continue }
            let patience = ConfirmationProgress.patience(settings).wholeSeconds
            log.warning(
                "\(stream.name) is connected but has confirmed nothing for \(patience) s: commits shall not wait for it until it has caught up"
            )
        }
    }

    private func reportStrangers(since before: [MemberName]) {
        for name in synchronous.steps.strangers where !before.contains(name) {
            log.warning(
                "something that is not \(name) streams under its name: commits wait for both, as PostgreSQL can't tell them apart. Give it an application_name of its own"
            )
        }
    }

    private func set(_ names: SynchronousNames) async -> Bool {
        // Logged once, even if PostgreSQL does not apply the names.
        let isNew = synchronous.isNews(names)
        if isNew { log(names) }
        do throws(JobFailure) {
            try await parts.server.synchronous.setSynchronousNames(.managed(names.text), by: now + Self.lookLimit)
        } catch {
            synchronous.steps.namesWereNotSet()
            log.log(level: isNew ? .warning : .debug, "synchronous_standby_names is not in force yet: \(error)")
            return false
        }
        synchronous.steps.namesWereSet(names)
        return true
    }

    /// PostgreSQL makes commits wait only once its checkpointer has read the names, which can take minutes. So a standby already
    /// bears the names that its first commits as a primary would wait for; none when there would be no standby, as commits would
    /// hang as long. In maintenance mode it bears none either: an operator may promote it, and no agent would choose its
    /// standbys.
    private func standReady() async {
        guard job == nil, let standby = look.status.running, !standby.isPrimary, standby.refusal == nil, let cluster
        else { return }
        var names = SynchronousStandbyNames.configured
        if settings.managesSynchronousStandbys {
            // Only a synchronous standby can lead. After a failover there is none for a moment: no reason to write twice.
            guard settings.isPaused || cluster.sync.hasStandby(me) else { return }
            let terms = Promotion.Terms(
                me: me, settings: settings, sync: cluster.sync, canWaitForAny: standby.version >= 100_000)
            names = .managed(settings.isPaused ? nil : terms.firstNames.text)
        }
        do throws(JobFailure) {
            try await parts.server.synchronous.setSynchronousNames(names, by: now + Self.lookLimit)
            synchronous.steps.isReady = names.isSomebody
        } catch { log.debug("this standby is not ready to let commits wait: \(error)") }
    }

    private func log(_ names: SynchronousNames) {
        let list = names.names.map(\.text)
        if settings.synchronousMode == .quorum {
            log.info(
                "Setting synchronous replication to \(names.hasAnybody ? 0 : names.count) of \(list.count) (\(list.joined(separator: ", ")))"
            )
            if names.hasAnybody {
                log.warning(
                    "Replication factor 2 requested, but 0 synchronous standbys available. Commits will be delayed.")
            }
            return
        }
        if names.hasAnybody { log.warning("No standbys available!") }
        log.info("Assigning synchronous standby status to [\(list.map { "'\($0)'" }.joined(separator: ", "))]")
    }

    func giveNamesBack() async -> Bool {
        synchronous.forgetNames()
        do throws(JobFailure) {
            try await parts.server.synchronous.setSynchronousNames(.configured, by: now + Self.lookLimit)
            synchronous.startAnew()
            return true
        } catch {
            log.error("synchronous_standby_names could not be given back: \(error)")
            return false
        }
    }

    // MARK: before a start

    /// A primary starts with commits waiting for as many of the standbys in `/sync` as synchronous replication promises: with
    /// priorities for all, with quorum commit for all but the quorum.
    func prepareSynchronousNames() async {
        guard settings.managesSynchronousStandbys else { return }
        let names = await settledSync().map(namesNeeded) ?? namesOfEverybody
        do throws(JobFailure) {
            try await parts.server.synchronous.setSynchronousNames(.managed(names.text), by: now + Self.lookLimit)
        } catch { log.error("synchronous_standby_names could not be prepared: \(error)") }
    }

    /// What `/sync` says and goes on saying. A write whose answer was lost, by this agent or the one before it, may still arrive
    /// and list a standby for which no commit would wait; written anew, the key has another version, and that write fails. Nil
    /// when the store doesn't answer.
    private func settledSync() async -> SyncState? {
        var seen = cluster?.sync ?? .none
        for _ in 0..<3 {
            // In maintenance mode a primary without the lease leaves an empty `/sync` alone: its name there could keep others
            // from leading.
            if seen.isEmpty, !lease.isValid(at: now) { return seen }
            let state = seen.isEmpty ? SyncState(leader: me, standbys: []) : seen.unversioned
            switch await writeSync(state, ifVersion: seen.version) {
            case .written: return state
            case .conflict:
                guard let read = try? await parts.store.readNewest(by: storeDeadline()) else { return nil }
                seen = read.sync
            case .unknown: return nil
            }
        }
        return nil
    }

    private func namesNeeded(by sync: SyncState) -> SynchronousNames {
        let listed = sync.leader?.matches(me) == true ? sync.standbys : []
        return listed.count <= sync.quorum || listed.isEmpty
            ? leastNames : .first(listed.count - sync.quorum, of: listed)
    }

    /// Used until the store answers: every member that `/sync` may come to list is among them.
    private var namesOfEverybody: SynchronousNames {
        let others = (cluster?.members ?? []).filter { $0.name != me && $0.tags.maySync }.map(\.name)
        return others.isEmpty ? leastNames : .all(others)
    }

    private var leastNames: SynchronousNames { settings.isSynchronousModeStrict ? .anybody : .nobody }

    // MARK: before a stop

    /// A synchronous standby that just stops would hold up every commit: the leader is asked to choose another first (HA-155,
    /// HA-393). The stop doesn't depend on the answer. In maintenance mode the agent ends without stopping PostgreSQL, and
    /// doesn't ask the leader for anything.
    func askForRelease() async {
        guard settings.managesSynchronousStandbys, !(settings.isPaused && isShuttingDown),
            local.tags.maySync,
            look.status.running != nil, isWaitedFor(cluster)
        else { return }
        synchronous.asksForRelease(true)
        let end = now + settings.loopWait * 2
        log.info("asking the leader to choose another synchronous standby")
        while now < end {
            let outcome = await publish(member(), by: now + settings.retryTimeout)
            guard outcome.isWritten, let seen = try? await parts.store.readCluster(by: now + settings.retryTimeout)
            else { return log.warning("the store does not answer, stopping without being released") }
            if !isWaitedFor(seen) { return }
            await parts.time.sleep(until: now + .milliseconds(500))
        }
        log.warning("the leader has not chosen another synchronous standby, stopping anyway")
    }

    private func isWaitedFor(_ cluster: Cluster?) -> Bool {
        cluster?.sync.isWaiting(for: me, leader: cluster?.leader?.name) == true
    }
}

extension SynchronousReplication.Cause {
    func text(me: MemberName, from old: SyncState, to new: SyncState) -> String {
        func list(_ state: SyncState) -> String { "[" + state.standbys.map { "'\($0)'" }.joined(separator: ", ") + "]" }
        switch self {
        case .enabled: return "Enabled synchronous replication"
        case .disabled: return "Disabled synchronous replication"
        case .otherLeader(let other):
            return "Inconsistent state of /sync key detected, leader = \(other) doesn't match \(me), "
                + "updating synchronous replication key"
        case .mismatch:
            return "Inconsistent state between synchronous_standby_names = \(list(new)) and /sync = \(list(old)) key "
                + "detected, updating synchronous replication key..."
        case .settling where old.standbys == new.standbys && old.quorum == new.quorum:
            return "Writing the synchronous replication key anew: an earlier write may still be on its way"
        case .quorum:
            return "Setting leader to \(me), quorum to \(new.quorum) of \(new.standbys.count) "
                + "(\(new.standbys.map(\.text).joined(separator: ", ")))"
        case .shrinking, .settling:
            return "Updating synchronous privilege temporarily from \(list(old)) to \(list(new))"
        case .confirmed: return "Synchronous standby status assigned to \(list(new))"
        }
    }
}
