// Takes over new settings: from the store when they change there, from the file on request.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// Takes over the dynamic configuration. A faulty one is refused as a whole and the one in force stays (HA-020, CFG-019).
    func adopt(_ stored: StoredConfiguration?) async {
        guard let stored else { return }
        do throws(ConfigurationError) {
            guard try configuration.adopt(stored) else { return }
        } catch {
            log.error("the dynamic configuration in the store is refused, the last good one stays: \(error)")
            return
        }
        await settingsChanged(force: false)
    }

    /// Reads the file again and reloads PostgreSQL in any case (CFG-268 to CFG-275); new tags are published with the next
    /// turn (HA-343).
    func reload() async {
        requests.reload(false)
        let wasOpen = configuration.openness != nil
        do throws(ConfigurationError) {
            let loader = configuration.loader
            let loaded = try await parts.host.load(loader)
            if try configuration.adopt(loaded) {
                log.info("Reloading local configuration.")
            } else {
                log.info("No local configuration items changed.")
            }
        } catch {
            log.error("the configuration file is refused, the old configuration stays: \(error)")
        }
        if !wasOpen, let openness = configuration.openness { log.warning("\(openness)") }
        await settingsChanged(force: true)
        // CFG-284
        parts.host.enter(.running)
    }

    /// Undoes a change of the settings that no operator has confirmed in time. Returns how soon to look again.
    func undoUnconfirmed() async -> Duration? {
        guard let stored = cluster?.configuration else { return nil }
        let step = UnconfirmedChange.step(
            stored.values, at: parts.time.wallTime, leads: lease.isValid(at: now), loopWait: settings.loopWait)
        switch step {
        case .nothing: return nil
        case .wait(let left): return left
        case .undo(let undoing):
            let outcome = await parts.store.writeConfiguration(
                undoing.values, ifVersion: stored.version, by: storeDeadline())
            switch outcome {
            case .written: log.warning("\(undoing.report)")
            // Another write has confirmed, undone or changed it at this moment: the next turn sees the result.
            case .conflict: break
            case .unknown(let failure): log.warning("an unconfirmed change could not be undone: \(failure)")
            }
            return .seconds(1)
        }
    }

    private func settingsChanged(force: Bool) async {
        for warning in force ? configuration.warnings : configuration.sharedWarnings { log.warning("\(warning)") }
        let old = settings
        settings = configuration.cluster
        if settings.ttl < old.ttl { notes.doubt(lease.claim) }
        // Before a renewal with the new settings: this member's next agent must not count on a lease that is too long.
        if settings != old { await keepLeaseNote() }
        if StoreTimings(old) != StoreTimings(settings) { await parts.store.use(StoreTimings(settings)) }
        parts.leaseGuard.follow(local.watchdog, settings)
        await apply(local.postgres, force: force)
        if force { await applyToServices() }
        if force, look.status.running != nil { await parts.callbacks.reloaded(as: memory.role) }
    }

    /// A server that hangs gets its new settings later; the turn must go on.
    private func apply(_ postgres: PostgresSettings, force: Bool) async {
        let work = Task { [server = parts.server, settings] in
            await server.configuration.apply(postgres, cluster: settings, force: force)
        }
        if await abandoning(by: now + Self.applyLimit, time: parts.time, { await work.value }) == nil {
            log.warning("PostgreSQL takes its time with the new settings")
        }
    }

    private static let applyLimit: Duration = .seconds(5)

    /// Logging and the REST API follow the local file.
    private func applyToServices() async {
        parts.host.configureLog(local.log.options)
        parts.host.renewLogins(local)
        parts.notifier.follow(local.notifications)
        if let problem = await parts.status.follow(local.restAPI) {
            log.error("the REST API keeps its old settings: \(problem)")
        }
    }

    /// Keeps beside the data what the next agent has to know without the store. Not before there is a database: the directory
    /// must stay empty for initdb (CFG-288).
    func rememberBesideData() async {
        guard case .holds = look.directory, memory.role != .uninitialized, !isDirectoryChanging else { return }
        if let copy = configuration.copyToRemember, cluster?.configuration != nil { await save(copy) }
        if lease.hasOthers == true, !notes.hasNotedOthers {
            let directory = local.postgres.dataDirectory
            let error = await parts.host.noteOthers(in: directory, by: now + .seconds(1), time: parts.time)
            notes.notedOthers(error == nil)
            if let error { log.warning("that there are other members could not be noted: \(error)") }
        }
    }

    /// A failed write is retried every `loop_wait` and logged once.
    private func save(_ copy: ConfigurationKeeper.Copy) async {
        let failedAt = configuration.copyFailedAt
        if let failedAt, now < failedAt + settings.loopWait { return }
        if let error = await parts.host.remember(copy, by: now + .seconds(1), time: parts.time) {
            configuration.recordCopyFailure(at: now)
            if failedAt == nil { log.warning("could not write \"\(copy.path)\", will retry: \(error)") }
        } else {
            configuration.remembered(copy)
            if failedAt != nil { log.info("wrote \"\(copy.path)\"") }
        }
    }

    /// During these jobs the agent's files would be in the way, or be lost. Any other job may last, and this member's next agent
    /// must know what was decided meanwhile.
    var isDirectoryChanging: Bool {
        switch job?.job {
        case .bootstrap, .bootstrapStandbyLeader, .clone, .reinitialize, .reinitializeFromLeader, .rewind, .upgrade:
            true
        case nil, .start, .promote, .demote, .restart, .follow, .checkDivergence, .copySlots: false
        }
    }
}
