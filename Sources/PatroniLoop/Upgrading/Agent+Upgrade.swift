// Brings the cluster to a new major version of PostgreSQL, by the plan in the store.

import Logging
import PatroniConfiguration
import PatroniCore
import PatroniPlatform
import PatroniPorts

extension Agent {
    /// pg_upgrade takes as long as the schema is large.
    private static let upgradeLimit: Duration = .seconds(6 * 3600)

    /// The leader's part. If it ends early, the old database leads on.
    func upgrade() async throws(JobFailure) {
        guard let found = try await newestPlan(), found.isWanted else { return }
        let plan = try await advance(found, to: found.begun(by: me))
        if !plan.isWanted { throw JobFailure(plan.text) }
        do throws(JobFailure) { try await convert(plan) } catch {
            await goBack(because: error)
            throw error
        }
        try await open()
        try mayLead()
        try await start(.primary)
    }

    private func convert(_ begun: MajorUpgrade) async throws(JobFailure) {
        try await parts.server.prepareUpgrade(begun.question, by: now + Self.upgradeLimit)
        guard case .holds(let control) = look.directory else { throw JobFailure("the data directory can't be read") }
        var plan = try await advance(begun, to: begun.at(.stop))
        await checkpointUnderLease()
        if lease.isValid(at: now) { await holdClients() }
        try await parts.server.stop(.fast, by: nil)
        plan = try await advance(plan, to: plan.at(.convert))
        let new = try await parts.server.convert(by: now + Self.upgradeLimit)
        // The last step that can fail without a trace: from its answer on the old database is over.
        _ = try await advance(plan, to: plan.opened(new, insteadOf: control.systemIdentifier))
    }

    /// A database that is converted already stays: whether the store has taken it for the cluster's may not be known yet.
    private func goBack(because failure: JobFailure) async {
        let server = parts.server
        // In a task of its own: the old database has to come back, even if the job was called off.
        let withdrawal = Task { [isConverted = await hasConverted()] () -> String? in
            if isConverted { return nil }
            do throws(JobFailure) { try await server.withdrawUpgrade() } catch { return error.explanation }
            return nil
        }
        if let why = await withdrawal.value { log.error("the upgrade can't be withdrawn: \(why)") }
        // A member that has lost the leader key leaves the plan to the next leader.
        guard Permission.current.refusal(at: now, asPrimary: true) == nil, let plan = try? await newestPlan(),
            plan.isWanted, plan.leader == me
        else { return }
        _ = await parts.store.writeUpgrade(plan.failed(failure.explanation), over: plan, by: storeDeadline())
    }

    private func hasConverted() async -> Bool {
        await parts.server.look(leaderTimeline: nil, by: now + Self.lookLimit).convertedDatabase != nil
    }

    private func newestPlan() async throws(JobFailure) -> MajorUpgrade? {
        do throws(StoreFailure) { return try await parts.store.readNewest(by: storeDeadline()).upgrade } catch {
            throw JobFailure("the store doesn't tell the plan: \(error)")
        }
    }

    /// Writes the next step. Returns when the store has it for certain; throws when another member or the operator has changed the plan, or when
    /// this member may not lead any more.
    private func advance(_ last: MajorUpgrade, to next: MajorUpgrade) async throws(JobFailure) -> MajorUpgrade {
        while true {
            try mayLead()
            if case .written = await parts.store.writeUpgrade(next, over: last, by: storeDeadline()) { break }
            // An answer may have been lost, and the step be written all the same.
            if let read = try? await parts.store.readNewest(by: storeDeadline()) {
                if read.upgrade == next { break }
                if read.upgrade != last {
                    throw JobFailure("another member or the operator has changed the plan of the upgrade")
                }
            }
            await parts.time.sleep(until: now + .milliseconds(200))
        }
        log.warning("upgrade to PostgreSQL \(next.version): \(next.text)")
        return next
    }

    // MARK: the new database

    /// Puts the new database in its place, and tells the store. Safe to repeat.
    private func open() async throws(JobFailure) {
        try await parts.server.openUpgraded()
        await reload()
        configuration.forgetCopy()
        notes.notedOthers(false)
        guard let read = try? await parts.store.readNewest(by: storeDeadline()), let identifier = read.identifier else {
            return
        }
        if read.initialize.identifier != identifier {
            _ = await parts.store.writeInitialize(identifier, by: storeDeadline())
        }
        // The new database begins with timeline 1 again.
        if let history = read.history, !history.rows.isEmpty {
            _ = await parts.store.writeHistory(TimelineHistory(rows: []), over: history, by: storeDeadline())
        }
    }

    /// An agent that was killed, or a job that was called off, has left a new database beside the old one. The store says which
    /// counts. True: this turn has been used for that.
    func settleUpgrade() async -> Bool {
        guard job == nil, let converted = look.convertedDatabase else { return false }
        guard let read = try? await parts.store.readNewest(by: storeDeadline()) else {
            await parts.time.sleep(until: now + .milliseconds(200))
            return true
        }
        do throws(JobFailure) {
            switch MajorUpgrade.fate(of: converted, by: read.upgrade) {
            case .open: try await open()
            case .remove: try await parts.server.withdrawUpgrade()
            }
        } catch {
            log.error("the interrupted upgrade: \(error)")
            await parts.time.sleep(until: now + .seconds(1))
        }
        return true
    }

    /// Before this standby is promoted with the old database: the former leader, which may still be converting its own, can't open
    /// that any more. Returns why there must be no promotion.
    func claimUpgrade() async -> String? {
        guard let plan = cluster?.upgrade, plan.isWanted else { return nil }
        let outcome = await parts.store.writeUpgrade(plan.begun(by: me), over: plan, by: storeDeadline())
        return outcome.isWritten ? nil : "the plan of the major upgrade has changed, or the store doesn't tell"
    }

    /// Beside the turns: queries are slow without statistics, and possible.
    func analyzeUpgraded() {
        guard let plan = cluster?.upgrade, plan.step != .done, job == nil, case .holds(let control) = look.directory,
            plan.task(own: control.systemIdentifier, leads: look.status.isPrimary && lease.isValid(at: now))
                == .analyze,
            jobs.begin(.statistics)
        else { return }
        Task {
            do throws(JobFailure) {
                let plan = plan.step == .analyze ? plan : try await advance(plan, to: plan.at(.analyze))
                do throws(JobFailure) { try await parts.server.analyze(by: now + Self.upgradeLimit) } catch {
                    log.error("run vacuumdb --all --analyze-in-stages yourself: \(error)")
                }
                _ = try await advance(plan, to: plan.at(.done))
            } catch { log.warning("the upgrade's end could not be noted yet: \(error)") }
            jobs.end(.statistics)
        }
    }

    // MARK: the other members

    /// Where this member has programs of the cluster's new version; nil: those in use will do.
    func programsOfNewVersion() async throws(JobFailure) -> String? {
        guard let cluster, let plan = cluster.upgrade, plan.isOpen, cluster.identifier == plan.newIdentifier else {
            return nil
        }
        return try await parts.server.findPrograms(plan.question, by: now + .seconds(20))
    }

    /// Before a copy: the old version's programs can't copy the new one.
    func followUpgrade() async throws(JobFailure) {
        guard let folder = try await programsOfNewVersion() else { return }
        try await parts.server.usePrograms(in: folder)
        await reload()
    }
}
