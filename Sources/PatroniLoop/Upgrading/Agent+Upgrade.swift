// Brings the cluster to a new major version of PostgreSQL, by the plan in the store.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// pg_upgrade takes as long as the schema is large.
    private static let upgradeLimit: Duration = .seconds(6 * 3600)

    package func rehearseUpgrade(_ question: UpgradeQuestion) async -> UpgradeReport {
        if let obstacle = await upgradeObstacle() { return UpgradeReport([UpgradeFinding(.obstacle, obstacle)]) }
        return await parts.server.upgrader.checkUpgrade(question, by: now + UpgradeQuestion.rehearsalTimeout)
    }

    /// The agent reloads its configuration file to switch to the new binaries, so the file has to match what is rehearsed.
    private func upgradeObstacle() async -> String? {
        if let obstacle = cluster?.outdatedAgentsObstacle { return obstacle }
        do throws(ConfigurationError) {
            let loaded = try await parts.host.load(configuration.loader)
            var reloaded = configuration
            _ = try reloaded.adopt(loaded)
            if reloaded.local.postgres == local.postgres { return nil }
            return "the section \"postgresql\" of the configuration file has changed since it was loaded. "
                + "Run patronictl reload, or undo the change. Change bin_dir only after the upgrade"
        } catch { return "the configuration file is invalid: \(error)" }
    }

    /// The leader's part. If it fails before the commit point, the old cluster starts again.
    func upgrade() async throws(JobFailure) {
        guard let found = try await newestPlan(), found.isWanted else { return }
        let plan = try await advance(found, to: found.begun(by: me))
        if !plan.isWanted { throw JobFailure(plan.text) }
        do throws(JobFailure) { try await convertUnlessAborted(plan) } catch {
            await goBack(because: error)
            throw error
        }
        do throws(JobFailure) {
            try await open()
            try mayLead()
            try await start(.primary)
            await dropPendingSwitchover()
        } catch {
            await reportStall(error.explanation)
            throw error
        }
    }

    /// `patronictl upgrade --abort` interrupts a running tool, so that writes resume without waiting for pg_upgrade.
    private func convertUnlessAborted(_ plan: MajorUpgrade) async throws(JobFailure) {
        let work = ChildJob { () async throws(JobFailure) in try await self.convert(plan) }
        let watcher = Task {
            while !Task.isCancelled, cluster?.upgrade?.step != .cancelled {
                await parts.time.sleep(until: now + .milliseconds(100))
            }
            work.cancel()
        }
        defer { watcher.cancel() }
        try await work.finish(forwardingCancellation: { true })
    }

    private func convert(_ begun: MajorUpgrade) async throws(JobFailure) {
        if let obstacle = await upgradeObstacle() { throw JobFailure(obstacle) }
        try await parts.server.upgrader.prepareUpgrade(
            begun.question, lastTimeline: [cluster?.timeline, cluster?.claimedTimeline].compactMap(\.self).max(),
            by: now + Self.upgradeLimit)
        guard case .holds(let control) = look.directory else { throw JobFailure("could not read the data directory") }
        await checkpointUnderLease()
        var plan = try await advance(begun, to: begun.at(.stop))
        if lease.isValid(at: now) { await holdClients() }
        // An abort must not leave the server in the middle of its shutdown.
        let (server, permission) = (parts.server, Permission.current)
        try await ChildJob { () async throws(JobFailure) in try await server.postmaster.stop(.fast, by: nil) }
            .finish(forwardingCancellation: { permission.isCalledOff })
        plan = try await advance(plan, to: plan.at(.convert))
        let result = try await parts.server.upgrader.convertCluster(by: now + Self.upgradeLimit)
        var opened = plan.opened(result.identifier, insteadOf: control.systemIdentifier)
        (opened.oldTimeline, opened.advice) = (result.oldTimeline, result.advice)
        // Commit point: after this DCS write the old cluster must never start.
        _ = try await advance(plan, to: opened)
        for text in result.advice { log.warning("upgrade to PostgreSQL \(plan.version): \(text)") }
    }

    /// A database that is converted already stays: whether the store has taken it for the cluster's may not be known yet.
    private func goBack(because failure: JobFailure) async {
        let server = parts.server
        // In a task of its own: the old database has to come back, even if the job was called off.
        let withdrawal = Task { [isConverted = await hasConverted()] () -> String? in
            if isConverted { return nil }
            do throws(JobFailure) { try await server.upgrader.rollBackUpgrade() } catch { return error.explanation }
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
        await parts.server.monitor.observe(leaderTimeline: nil, by: now + Self.lookLimit).convertedDatabase != nil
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
            if Task.isCancelled { throw JobFailure("the upgrade was cancelled") }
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
        try await parts.server.upgrader.activateUpgradedCluster()
        await reload()
        configuration.forgetCopy()
        notes.notedOthers(false)
        guard let read = try? await parts.store.readNewest(by: storeDeadline()), let identifier = read.identifier else {
            return
        }
        if read.initialize.identifier != identifier {
            _ = await parts.store.writeInitialize(identifier, by: storeDeadline())
        }
        // An earlier release has converted this cluster, and its history begins again.
        if let plan = read.upgrade, plan.step == .open, plan.oldTimeline == nil, let history = read.history,
            !history.rows.isEmpty
        {
            _ = await parts.store.writeHistory(TimelineHistory(rows: []), over: history, by: storeDeadline())
        }
    }

    /// A request that has waited for the upgrade would hand over to a member that still has the old cluster.
    private func dropPendingSwitchover() async {
        guard let request = (try? await parts.store.readNewest(by: storeDeadline()))?.failover,
            request.scheduledAt.map({ $0.time <= parts.time.wallTime + settings.loopWait }) ?? true
        else { return }
        log.warning("cancelling the pending \(request.word): no other member has the upgraded cluster yet")
        _ = await parts.store.writeFailover(nil, ifVersion: request.version, by: storeDeadline())
    }

    /// Publishes why the new version is not running after the commit point.
    private func reportStall(_ why: String) async {
        guard let plan = try? await newestPlan(), plan.step == .open, plan.leader == me, plan.problem != why else {
            return
        }
        _ = await parts.store.writeUpgrade(plan.stalled(why), over: plan, by: storeDeadline())
    }

    /// Opens or withdraws a complete new cluster that a killed agent or a failed job has left, as the DCS decides. Returns true
    /// if the turn has to begin again. After a failure the turn continues with an inaccessible data directory, so that the
    /// member keeps reporting its state.
    func settleUpgrade() async -> Bool {
        guard job == nil, let converted = look.convertedDatabase, cluster != nil,
            let read = try? await parts.store.readNewest(by: storeDeadline())
        else { return false }
        do throws(JobFailure) {
            switch MajorUpgrade.fate(of: converted, by: read.upgrade) {
            case .open:
                try await open()
                if read.upgrade?.step == .open { await dropPendingSwitchover() }
            case .remove: try await parts.server.upgrader.rollBackUpgrade()
            }
            return true
        } catch {
            await reportStall(error.explanation)
            return false
        }
    }

    /// Before this standby is promoted with the old database: the former leader, which may still be converting its own, can't open
    /// that any more. Returns why there must be no promotion.
    func claimUpgrade() async -> String? {
        guard let plan = cluster?.upgrade, plan.isWanted else { return nil }
        let outcome = await parts.store.writeUpgrade(plan.begun(by: me), over: plan, by: storeDeadline())
        return outcome.isWritten ? nil : "the plan of the major upgrade has changed, or the store doesn't tell"
    }

    /// The work after the commit point. It runs beside the HA loop.
    func continueUpgrade() {
        analyzeUpgraded()
        guard look.hasRetiredCopy, look.status.running != nil, let cluster,
            !storeSight.secondCopy.replicas(in: cluster).isEmpty
        else { return }
        Task { await parts.server.upgrader.deleteRetiredCopy() }
    }

    /// Queries are slow without statistics, but they work.
    private func analyzeUpgraded() {
        guard let plan = cluster?.upgrade, plan.step != .done, job == nil, case .holds(let control) = look.directory,
            plan.task(own: control.systemIdentifier, leads: look.status.isPrimary && lease.isValid(at: now))
                == .analyze,
            jobs.begin(.statistics)
        else { return }
        Task {
            do throws(JobFailure) {
                let plan = plan.step == .analyze ? plan : try await advance(plan, to: plan.at(.analyze))
                var done = plan.at(.done)
                do throws(JobFailure) { try await parts.server.upgrader.analyze(by: now + Self.upgradeLimit) } catch {
                    let advice = "could not collect statistics: \(error). Run vacuumdb --all --analyze-in-stages"
                    log.error("\(advice)")
                    done.advice = (done.advice ?? []) + [advice]
                }
                _ = try await advance(plan, to: done)
            } catch { log.warning("the upgrade's end could not be noted yet: \(error)") }
            jobs.end(.statistics)
        }
    }

    // MARK: the other members

    /// The data directory holds the cluster from before the upgrade.
    var hasOldCluster: Bool {
        guard let plan = storeSight.lastClusterWithLeader?.upgrade, case .holds(let control) = look.directory else {
            return false
        }
        return plan.task(own: control.systemIdentifier, leads: false) == .copyAnew
    }

    /// Reinitializes a member that has the old cluster. Its data stay in place until the copy of the new cluster is complete.
    func replaceOldCluster() async throws(JobFailure) {
        guard let cluster, let plan = cluster.upgrade, let leader = cluster.leaderMember else {
            throw JobFailure("the cluster has no leader")
        }
        if let why = await reasonToKeepData(.leader(leader.name)) { throw JobFailure(why) }
        var deletion: OldDataDeletion = jobs.isRequested ? .requested : .forbidden
        for replica in storeSight.secondCopy.replicas(in: cluster) where deletion == .forbidden {
            // A member key outlives its member.
            if await parts.server.monitor.isReachable(replica, by: now + Self.lookLimit) { deletion = .redundant }
        }
        try await parts.server.postmaster.stop(.immediate, by: now + settings.retryTimeout)
        switch try await parts.server.upgrader.cloneUpgradedCluster(from: leader, plan, deletion: deletion) {
        case .staged: try await open()
        case .needsEmptyDirectory:
            try await parts.server.bootstrapper.removeDataDirectory()
            try await followUpgrade()
            try await parts.server.bootstrapper.cloneByBaseBackup(of: leader)
        }
    }

    /// Where this member has programs of the cluster's new version; nil: those in use will do.
    func programsOfNewVersion() async throws(JobFailure) -> String? {
        guard let cluster, let plan = cluster.upgrade, plan.isOpen, cluster.identifier == plan.newIdentifier else {
            return nil
        }
        return try await parts.server.upgrader.findBinaries(plan.question, by: now + .seconds(20))
    }

    /// Before a copy: the old version's programs can't copy the new one.
    func followUpgrade() async throws(JobFailure) {
        guard let folder = try await programsOfNewVersion() else { return }
        try await parts.server.upgrader.useBinaries(in: folder)
        await reload()
    }
}
