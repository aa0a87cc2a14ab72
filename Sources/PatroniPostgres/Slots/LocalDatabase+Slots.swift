// Replication slots of this server: aligned every turn; logical ones that are missing are copied from the primary.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension LocalDatabase {
    package func reconcileSlots(_ wishes: SlotWishes, by deadline: Moment) async {
        let wanted = WantedSlots.on(
            wishes.me, tags: wishes.tags, isLeader: wishes.isLeader, cluster: wishes.cluster, settings: wishes.settings)
        for complaint in wanted.complaints where !slotComplaints.contains(complaint) { log.error("\(complaint)") }
        slotComplaints = wanted.complaints
        do throws(SQLError) {
            let round = try await onWorkConnection(by: deadline) { connection throws(SQLError) in
                try await SlotKeeper.keep(
                    wanted, ignored: IgnoredSlots(wishes.cluster, citusDatabase: settings.citus?.database),
                    // Until the store has a configuration, `ignore_slots` is not known: unknown slots stay, as in a pause.
                    isPaused: wishes.settings.isPaused || wishes.cluster.configuration == nil,
                    mayCleanHorizons: wishes.mayCleanHorizons, connection, by: deadline,
                    open: { database throws(SQLError) in try await self.connect(to: database, by: deadline) },
                    spare: { await self.spared(among: $0, wanted, wishes) })
            }
            slotPositions = round.positions
            report(round)
            let missing = (round.missing + (await repairable(round, wishes, by: deadline))).sorted()
            // Other members wait for a slot that was made, and this one for a missing slot: the next turn starts at once. Moved
            // slots are no reason: they move all the time, and on a standby never beyond what it has replayed.
            if round.hasMade || missing != missingSlots { news.yield() }
            missingSlots = missing
            logicalSlots = wanted.logical
            await judgeSlots(round.horizons.filter { !round.stale.contains($0.key) }, wishes, by: deadline)
            doubtfulSlots += round.stale
            if wishes.mayCleanHorizons { await dropLeftovers(round.leftovers, wishes, by: deadline) }
        } catch { log.warning("the replication slots could not be arranged: \(error)") }
        await enforceHotStandbyFeedback(wanted.needsHotStandbyFeedback)
    }

    private func spared(among slots: [ExistingSlot], _ wanted: WantedSlots, _ wishes: SlotWishes) -> Set<String> {
        let names = Set(slots.map(\.name))
        if wishes.settings.isPaused { slotUpkeep.unmanaged.enterMaintenanceMode() }
        guard !wishes.settings.isPaused, wishes.cluster.configuration != nil, let postmaster else { return names }
        let server = UnmanagedSlots.Server(
            postmaster: postmaster.pid, version: serverVersion ?? 0,
            isFollower: !wishes.isLeader && !wishes.cluster.isUnlocked)
        let review = slotUpkeep.unmanaged.review(
            slots, wanted: wanted, on: server, grace: wishes.settings.ttl, at: time.now)
        for warning in review.warnings { log.warning("\(warning)") }
        // The drop that was announced can be due in the next round.
        if !review.warnings.isEmpty { news.yield() }
        return names.subtracting(review.due)
    }

    /// Logs drops and new failures, and keeps the problems for the status page.
    private func report(_ round: SlotRound) {
        for case .drop(let slot, let reason) in round.performed {
            log.warning("dropped replication slot \"\(slot)\": \(reason.rawValue)")
        }
        let stale = "needs WAL that this member does not have, and is copied again when its consumer has advanced"
        let failures = round.failures + round.stale.map { "logical slot \"\($0)\" \(stale)" }
        for failure in failures where !slotUpkeep.loggedFailures.contains(failure) {
            log.warning("replication slots: \(failure)")
        }
        slotUpkeep.loggedFailures = Set(failures)
        slotUpkeep.problems = round.problems.mapValues(Redaction.text)
        for slot in round.missing { slotUpkeep.problems[slot] = "has not been copied from the primary yet" }
        for slot in round.stale { slotUpkeep.problems[slot] = stale }
    }

    /// The stale slots that a new copy would repair. A copy restarts PostgreSQL, so it is not made in vain.
    private func repairable(_ round: SlotRound, _ wishes: SlotWishes, by deadline: Moment) async -> [String] {
        guard !round.stale.isEmpty, let leader = wishes.cluster.leaderMember?.endpoint, let server = try? await server()
        else { return [] }
        do throws(SQLError) {
            return try await LogicalSlotCopy.usable(
                round.stale, withWALFrom: round.oldestWAL ?? .zero, on: leader, server, by: deadline, time: time)
        } catch {
            log.warning("could not query the leader's logical slots: \(error)")
            return []
        }
    }

    private func connect(to database: String, by deadline: Moment) async throws(SQLError) -> SQLConnection {
        var local = reaching.localConnection(.patroni, statementTimeout: false)
        local["dbname"] = database
        return try await SQLConnection.open(local, by: deadline, time: time)
    }

    /// Asks the leader until all logical slots here are known to be good after a failover (HA-275).
    private func judgeSlots(_ here: [String: TransactionID], _ wishes: SlotWishes, by deadline: Moment) async {
        doubtfulSlots = slotReadiness.doubtful(here.keys)
        guard !doubtfulSlots.isEmpty, let leader = wishes.cluster.leaderMember?.endpoint,
            let server = try? await server()
        else { return }
        let own = wishes.cluster.nextToLeader(from: wishes.me, tags: wishes.tags).slotName
        do throws(SQLError) {
            var there = try await LogicalSlotCopy.horizons(
                of: doubtfulSlots + [own], on: leader, server, by: deadline, time: time)
            let ours = there.removeValue(forKey: own)
            for name in slotReadiness.judge(ours: ours, there: there, here: here) {
                log.info("Logical slot \(name) is safe to be used after a failover")
            }
            doubtfulSlots = slotReadiness.doubtful(here.keys)
        } catch { log.debug("whether logical slots are safe after a failover is not known yet: \(error)") }
    }

    /// Drops slots that are left over: PostgreSQL needs their names for its own copies of the leader's slots.
    private func dropLeftovers(_ names: [String], _ wishes: SlotWishes, by deadline: Moment) async {
        guard !names.isEmpty, let leader = wishes.cluster.leaderMember, leader.name != name,
            let endpoint = leader.endpoint, let server = try? await server()
        else { return }
        do throws(SQLError) {
            let dropped = try await SlotKeeper.dropLeftovers(
                names, madeAgainFrom: endpoint, server, workConnection(by: deadline), by: deadline, time: time)
            for slot in dropped {
                log.warning(
                    "Dropped the failover slot \(slot) of this server's time as the primary: \(leader.name)'s is copied"
                )
            }
        } catch { log.warning("failover slots could not be compared with \(leader.name)'s: \(error)") }
    }

    /// PostgreSQL refuses to start when its settings don't suit its slots, and one change of the shared configuration reaches all
    /// members: so the settings that the slots need stay in force as long as there are such slots.
    func raisedForSlots(_ parameters: Parameters, _ pending: inout PendingRestart) async -> Parameters {
        let directory = settings.dataDirectory
        let version = serverVersion ?? 0
        let slots = await offPool { SlotsOnDisk(directory) }
        let raised = ServerParameters.raised(parameters, for: slots, version: version)
        for (name, change) in raised.pendingRestart.changes.sorted(by: { $0.key < $1.key }) {
            pending[name] = change
            let reason =
                name == "wal_level"
                ? "there are logical slots (\(slots.logical.joined(separator: ", ")))"
                : "there are \(slots.count) slots"
            log.warning(
                "\(name) stays \(change.oldValue) as long as \(reason); \(change.newValue) waits for a restart after that"
            )
        }
        return raised.parameters
    }

    /// Reloads the running server when hot_standby_feedback has to change.
    private func enforceHotStandbyFeedback(_ isEnforced: Bool) async {
        guard isEnforced != enforcesHotStandbyFeedback, let server = try? await server() else { return }
        enforcesHotStandbyFeedback = isEnforced
        await rewrite(await parametersInForce(server), server)
    }

    package func copySlots(
        _ names: [String], from leader: Member, following upstream: Upstream
    ) async throws(JobFailure) {
        guard let endpoint = leader.endpoint else { throw JobFailure("\(leader.name) has not said where it is") }
        let server = try await server()
        var copy: LogicalSlotCopy
        do throws(SQLError) {
            copy = try await LogicalSlotCopy.read(
                names, from: endpoint, server, by: time.now + .seconds(10), time: time)
        } catch { throw JobFailure("logical slots could not be read from \(leader.name): \(error)") }
        missingSlots = []
        copy.slots.removeAll { slot in
            let wanted = logicalSlots[slot.name]
            let isMeant = wanted?.database == slot.database && wanted?.plugin == slot.plugin
            if !isMeant {
                log.warning("the logical slot \(slot.name) of \(leader.name) is another one than the configured")
            }
            return !isMeant
        }
        if copy.slots.isEmpty { throw JobFailure("\(leader.name) has none of the logical slots") }
        try await stop(.fast, by: nil)
        let (directory, slots) = (settings.dataDirectory, copy)
        do throws(FileError) {
            try await offPool { () throws(FileError) in try slots.write(dataDirectory: directory) }
        } catch { log.error("logical slots could not be put in place: \(error)") }
        slotReadiness.forget(names)
        do throws(JobFailure) {
            try await start(.standby(upstream), timeout: settings.startTimeout)
        } catch {
            guard postmaster?.hasExited != false, !Permission.current.isCalledOff else { throw error }
            // A standby without these slots is better than none.
            log.error("PostgreSQL does not start with the copied logical slots, so it goes on without them: \(error)")
            await offPool { () -> Void in slots.remove(dataDirectory: directory) }
            try await start(.standby(upstream), timeout: settings.startTimeout)
        }
    }
}
