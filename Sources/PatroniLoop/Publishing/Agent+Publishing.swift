// What others are told at the end of a turn: the member key, the leader's report, the health checks (HA-022, HA-036).

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// What follows when the rules have settled, in this order. Returns how soon to look again.
    func afterwards(_ turn: Turn) async -> Duration? {
        endRace()
        stayInTouch()
        keepSuccessors()
        publishStatusBoard()
        let awaitsStandby = awaitsFirstStandby
        if !awaitsStandby { checkpointIfPromoted() }
        // Without an answer from the store there is nothing to publish (HA-043), and no time to wait for another answer.
        if cluster != nil, turn.facts.failsafe == nil { await publishToStore() }
        arrangeSlots()
        continueUpgrade()
        compareNodes()
        remindReceiver()
        askUpstream()
        tellHumans()
        await rememberBesideData()
        let next = [await keepSynchronous(), await undoUnconfirmed(), awaitsStandby ? .milliseconds(500) : nil]
        return next.compactMap(\.self).min()
    }

    /// The checkpointer puts synchronous_standby_names in force, but not during a fast checkpoint. So a new primary gives its
    /// first standby a moment to come before that checkpoint.
    private var awaitsFirstStandby: Bool {
        guard look.awaitsCheckpoint, settings.managesSynchronousStandbys, let cluster, cluster.sync.standbys.isEmpty,
            let grace = synchronous.graceUntil, now < grace - settings.loopWait + .seconds(3)
        else { return false }
        return cluster.members.contains { $0.name != me && $0.isRunning && $0.tags.maySync }
    }

    func publishToStore() async {
        let member = member()
        // A primary whose lease runs out must not lose time here.
        let deadline = min(now + min(settings.retryTimeout, .seconds(3)), storeDeadline())
        async let published = publish(member, by: deadline)
        if lease.isValid(at: now), let position = leaderPosition {
            let status = leaderStatus(position)
            if case .unknown(let failure) = await parts.store.writeStatus(status, by: deadline) {
                log.warning("the leader's position could not be written: \(failure)")
            }
            await publishFailsafeMap(by: deadline)
        }
        if case .unknown(let failure) = await published {
            log.warning("this member's key could not be written: \(failure)")
        } else {
            noteStanding(member)
        }
    }

    /// The leader's WAL position and those of all slots; its own also under its own slot's name, for members that keep a slot for
    /// it (HA-288, HA-389).
    func leaderStatus(_ position: LSN) -> ClusterStatus {
        guard settings.useSlots, let cluster else { return ClusterStatus(position: position) }
        let slots = slotPositions(position)
        let retained = storeSight.retainedSlots.update(
            existing: slots.keys, cluster: cluster, me: me, ttl: settings.memberSlotsTTL, at: now)
        for name in retained.expired {
            log.info("the slot \(name) is not retained any more, its member has been away too long")
        }
        return ClusterStatus(position: position, slots: slots, retainedSlots: retained.kept)
    }

    /// The positions of this server's slots, and its own under the name of its own slot.
    func slotPositions(_ position: LSN?) -> [String: LSN] {
        var slots = look.slots
        slots[me.slotName] = position
        return slots
    }

    /// What this member publishes about itself (DCS-012 to DCS-029).
    func member() -> Member {
        var member = Member(name: me)
        let address = look.connectAddress ?? local.postgres.connectAddress
        member.connectionURL = "postgres://\(address)/\(local.postgres.database)"
        member.apiURL = local.restAPI.apiURL
        member.proxyURL = local.postgres.proxyAddress.map { "postgres://\($0)/\(local.postgres.database)" }
        member.state = state
        member.role = role
        member.version = PatroniVersion.text
        member.awaitsCheckpoint = look.awaitsCheckpoint && role == .primary
        member.tags = synchronous.asksForRelease ? local.tags.withoutSynchronous : local.tags
        member.isPaused = settings.isPaused
        member.guards = parts.leaseGuard.summary
        member.sealing = sealingNotice
        member.upgradeProtocol = MajorUpgrade.protocolVersion
        if lease.isValid(at: now) { member.sealing?.unanswered = contact.heartbeatFailures.names }
        member.pendingRestart = !look.pendingRestart.isEmpty
        member.pendingRestartReason = look.pendingRestart.isEmpty ? nil : look.pendingRestart
        member.scheduledRestart = requests.scheduledRestart?.publishedJSON
        if let running = told(look.status).running, !isJobBlockingPositions {
            member.position = running.position
            member.timeline = running.timeline
            if let standby = running.standby {
                member.replayedPosition = standby.replayed
                member.receivedPosition = standby.received
                member.replicationState = standby.replicationState
            }
        }
        return member
    }

    /// The server's status as other members hear it, with the timeline that this member shares with them.
    func told(_ status: ServerStatus) -> ServerStatus { status.told(sharing: sharedTimeline) }

    /// The last timeline that this member shares with the cluster, when each has begun another one under the same number.
    var sharedTimeline: Timeline? {
        if cluster?.leader?.name == me { return nil }
        return memory.twin(of: cluster, me: me, ownBeginning: look.beginning)?.timeline
    }

    /// The key is refreshed during long jobs, but positions of a server that is stopped or being copied mean nothing (HA-400,
    /// DCS-022).
    private var isJobBlockingPositions: Bool {
        switch job?.job {
        case nil, .promote, .follow, .checkDivergence: false
        default: true
        }
    }

    var state: MemberState {
        switch job?.job {
        case .bootstrap: stateOfBootstrap
        case .clone, .reinitialize, .reinitializeFromLeader, .bootstrapStandbyLeader: .creatingReplica
        case .upgrade where cluster?.upgrade?.step == .prepare: stateOfServer
        case .restart, .copySlots, .upgrade: .restarting
        case .demote: .stopping
        case .start: .starting
        case nil, .promote, .checkDivergence, .rewind, .follow: stateOfServer
        }
    }

    private var isBootstrapCustom: Bool { local.bootstrap?.isCustom == true }

    /// An operator's method, such as the restore of a backup, is told apart (HA-059, HA-061).
    private var stateOfBootstrap: MemberState {
        guard isBootstrapCustom else { return .initializing }
        return look.status == .stopped ? .runningCustomBootstrap : .startingAfterCustomBootstrap
    }

    private var stateOfServer: MemberState {
        switch look.status {
        case .running, .unresponsive: return .running
        case .starting: return .starting
        case .stopped:
            // HA-048
            if case .failed = memory.bootstrap { return isBootstrapCustom ? .customBootstrapFailed : .initdbFailed }
            // In maintenance mode an operator may have stopped the server on purpose, and alarms are for unwanted stops.
            if settings.isPaused { return .stopped }
            if memory.startFailure != nil { return .startFailed }
            return memory.crashedAt == nil ? .stopped : .crashed
        }
    }

    var role: MemberRole {
        if job?.job == .promote, job?.isPastReturn == true { return .promoted }
        if case .empty = look.directory, look.status == .stopped { return .uninitialized }
        return memory.role
    }

    /// Slots are arranged beside the turns: the next one must not wait for a busy server (HA-035).
    private func arrangeSlots() {
        guard let cluster = clusterForSlots, look.status.running.map({ $0.refusal == nil }) == true,
            !settings.isPaused || lease.isValid(at: now), settings.useSlots, job == nil || job?.job == .promote,
            jobs.begin(.slots)
        else { return }
        let wishes = SlotWishes(
            cluster: cluster, me: me, tags: local.tags, settings: settings,
            isLeader: cluster.leader?.name == me,
            mayCleanHorizons: !cluster.isUnlocked && (cluster.leader?.name != me || look.status.isPrimary))
        Task {
            await parts.server.slots.reconcileSlots(wishes, by: now + .seconds(5))
            jobs.end(.slots)
        }
    }
}
