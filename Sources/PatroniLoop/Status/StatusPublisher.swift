// Writes this member's state to the DCS: the member key and, on the leader, `status`, `failsafe` and `history` (HA-022, HA-036).

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class StatusPublisher {
    /// The slots that this leader retains for absent members.
    private var retainedSlots = RetainedSlots()

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let lease: LeaseStatus
    private let leaseFile: LeaseFile
    private let requests: RequestQueue
    private let memberStatus: MemberStatus
    private let board: StatusBoard
    private let duplicates: MemberKeyGuard
    private let cloneGuard: CloneGuard
    private let failsafe: FailsafeMembership
    private let seals: SealKeeper
    private let takeoverLists: TakeoverLists
    private let heartbeatFailures: HeartbeatFailures
    private let syncOptOut: SyncStandbyOptOut
    private let citusWorker: CitusWorker
    private let dcs: any DCSClient
    private let monitor: any ServerMonitoring
    private let leaseGuard: any LeaseGuard
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, ruleState: RuleStateHolder,
        lease: LeaseStatus, leaseFile: LeaseFile, requests: RequestQueue, memberStatus: MemberStatus,
        board: StatusBoard,
        duplicates: MemberKeyGuard, cloneGuard: CloneGuard, failsafe: FailsafeMembership, seals: SealKeeper,
        takeoverLists: TakeoverLists,
        heartbeatFailures: HeartbeatFailures, syncOptOut: SyncStandbyOptOut, citusWorker: CitusWorker,
        dcs: any DCSClient, monitor: any ServerMonitoring, leaseGuard: any LeaseGuard, time: any TimeSource,
        log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.ruleState = ruleState
        self.lease = lease
        self.leaseFile = leaseFile
        self.requests = requests
        self.memberStatus = memberStatus
        self.board = board
        self.duplicates = duplicates
        self.cloneGuard = cloneGuard
        self.failsafe = failsafe
        self.seals = seals
        self.takeoverLists = takeoverLists
        self.heartbeatFailures = heartbeatFailures
        self.syncOptOut = syncOptOut
        self.citusWorker = citusWorker
        self.dcs = dcs
        self.monitor = monitor
        self.leaseGuard = leaseGuard
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Publishes the result of a cycle. The member key is written concurrently with the leader's keys.
    func publishToDCS(isolation: isolated any Actor = #isolation) async {
        let member = memberKeyContent
        // The short deadline leaves a primary time to stop before its lease expires.
        let deadline = min(now + min(settings.retryTimeout, .seconds(3)), lease.dcsRequestDeadline())
        let writeMemberKey = bindToActor {
            _ = isolation
            return await self.duplicates.write(member, by: deadline)
        }
        async let memberOutcome = writeMemberKey()
        var writeError: DCSError?
        if lease.isValid, let status = makeLeaderStatus() {
            if case .unknown(let failure) = await dcs.writeStatus(status, by: deadline) {
                log.warning("could not write the leader's LSN to the DCS: \(failure)")
                writeError = failure
            }
            await publishFailsafeKey(by: deadline)
        }
        if case .unknown(let failure) = await memberOutcome {
            log.warning("could not update this member's key in the DCS: \(failure)")
            writeError = failure
        } else {
            citusWorker.memberWasPublished(member)
        }
        board.recordDCSWriteError(writeError)
        if let writeError { takeoverLists.recordFailedDCSWrite(writeError) }
    }

    // MARK: The member key

    /// The content of the member key (DCS-012 to DCS-029).
    var memberKeyContent: Member {
        let (server, local) = (postgres.latest, config.local)
        var member = Member(name: me)
        let address = server.connectAddress ?? local.postgres.connectAddress
        member.connectionURL = "postgres://\(address)/\(local.postgres.database)"
        member.apiURL = local.restAPI.apiURL
        member.proxyURL = local.postgres.proxyAddress.map { "postgres://\($0)/\(local.postgres.database)" }
        member.state = memberStatus.state
        member.role = memberStatus.role
        member.patroniVersion = PatroniVersion.text
        member.site = local.site
        member.awaitsCheckpointAfterPromotion = server.needsCheckpointAfterPromotion && memberStatus.role == .primary
        member.tags =
            syncOptOut.isRequested || cloneGuard.isListedForPreviousData ? local.tags.withNoSyncTag : local.tags
        if syncOptOut.isRequested, !cloneGuard.isListedForPreviousData { member.hasOptedOutOfSync = true }
        member.isPaused = settings.isPaused
        member.fencingMechanisms = leaseGuard.statusSummary
        member.sealedFailoverStatus = seals.publishedState
        if hasDivergedFromSource { member.hasDivergedFromSource = true }
        if member.sealedFailoverStatus?.unreachableLeader != nil, leaseGuard.stepDownReason != nil {
            member.sealedFailoverStatus?.hasWatchdogFailed = true
        }
        member.upgradeProtocolVersion = MajorUpgrade.protocolVersion
        if [.creatingReplica, .starting, .running].contains(memberStatus.state) {
            member.rebuild = server.diagnosticConditions.rebuild
        }
        if lease.isValid {
            member.sealedFailoverStatus?.unresponsiveMembers = heartbeatFailures.persistentlyFailingMembers
            member.slotsWithoutPosition = server.slotsWithoutPosition.isEmpty ? nil : server.slotsWithoutPosition
        }
        member.pendingRestart = !server.parametersPendingRestart.isEmpty
        member.pendingRestartReason = server.parametersPendingRestart.isEmpty ? nil : server.parametersPendingRestart
        member.scheduledRestart = requests.scheduledRestart?.memberKeyJSON
        if let running = memberStatus.serverStatus.running, memberStatus.hasMeaningfulLSNs {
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

    /// Publishes the tag `nosync` and waits briefly until the leader has chosen another synchronous standby. The tag
    /// remains until ``endSyncStandbyOptOut()`` is called.
    func beginSyncStandbyOptOut() async {
        await syncOptOut.request { deadline in await duplicates.write(memberKeyContent, by: deadline) }
    }

    func endSyncStandbyOptOut() { syncOptOut.withdraw() }

    // MARK: The leader's keys

    /// Returns the content of the key `status`, or nil if this member has no WAL position to report. Retained slots that have
    /// expired are dropped (HA-288, HA-389).
    func makeLeaderStatus() -> ClusterStatus? {
        guard let position = leaderLSN else { return nil }
        guard settings.useSlots, let state = cluster.current else {
            return ClusterStatus(leaderLSN: position, currentSite: config.local.site)
        }
        let slots = slotPositions(ownLSN: hasDivergedFromSource ? nil : position)
        let retained = retainedSlots.update(
            existing: slots.keys, cluster: state, me: me, ttl: settings.memberSlotsTTL, at: now)
        for name in retained.expired {
            log.info(
                """
                no longer retaining replication slot "\(name)": its member has been absent for longer than \
                member_slots_ttl
                """
            )
        }
        return ClusterStatus(
            leaderLSN: position, slots: slots, retainedSlots: retained.kept, currentSite: config.local.site)
    }

    /// Returns the LSN of each replication slot on this server. `ownLSN` is included under this member's own slot name,
    /// because other members can keep a slot for this member.
    func slotPositions(ownLSN: LSN?) -> [String: LSN] {
        var slots = postgres.latest.slotLSNs
        slots[me.slotName] = ownLSN
        return slots
    }

    /// Continues to retain the slots that the previous leader has retained.
    func inheritRetainedSlots() {
        retainedSlots = RetainedSlots(inherited: cluster.current?.status.retainedSlots ?? [], at: now)
    }

    /// Empties the key `history` if the data that was taken from a standby cluster's source lacks that timeline. The rules
    /// do that only once PostgreSQL is running, and an operator can promote the cluster before.
    func discardHistoryOfReplacedData() async {
        // A timeout is not evidence that the history file is missing.
        let deadline = now + Timeouts.query
        guard lease.isValid, let stored = cluster.current?.history, !stored.rows.isEmpty,
            await monitor.history(of: stored.current, by: deadline) == nil, now < deadline
        else { return }
        _ = await dcs.writeHistory(TimelineHistory(rows: []), over: stored, by: lease.dcsRequestDeadline())
    }

    /// Writes the key `history` from the server's timeline history file.
    func publishHistory() async {
        let stored = cluster.current?.history
        guard let timeline = postgres.status.running?.timeline,
            var history = await monitor.history(of: timeline, by: now + Timeouts.query)
        else { return }
        history.merge(
            stored, leader: me, beganNewestTimeline: ruleState.current.ownTimeline == .createdByOwnPromotion(timeline))
        history.addPlaceholderForSkippedTimelines(before: timeline)
        history.keepNewest(settings.maximumHistoryRows)
        _ = await dcs.writeHistory(history, over: stored, by: lease.dcsRequestDeadline())
    }

    private var hasDivergedFromSource: Bool { settings.isStandbyCluster && lease.isValid && board.hasDiverged }

    /// The LSN against which the other members measure their replication lag. On a standby leader it is nil until the
    /// leader race is over, to avoid overwriting another leader's LSN. Diverged WAL will be discarded, so no
    /// successor needs it.
    private var leaderLSN: LSN? {
        if hasDivergedFromSource { return .zero }
        return postgres.primaryLSN
            ?? (ruleState.role == .standbyLeader && lease.current.raceSnapshot == nil
                ? postgres.status.running?.position : nil)
    }

    /// Writes the `failsafe` key, which lists the members that must accept this leader in failsafe mode. A member that
    /// is not listed is not allowed to take over (HA-212).
    private func publishFailsafeKey(by deadline: Moment) async {
        guard let members = failsafe.beginKeyUpdate() else { return }
        // Save the member list in the lease file first. If the agent restarts, it must request consent from every
        // member that the `failsafe` key might list.
        guard await leaseFile.save() else {
            return log.warning(
                """
                postponing the update of the /failsafe key: could not save a local copy of the member list in \
                the data directory
                """)
        }
        let outcome = await dcs.writeFailsafe(members, by: deadline)
        failsafe.finishKeyUpdate(members: members, outcome: outcome)
        switch outcome {
        case .written: board.publishSnapshot()
        case .unknown(let failure):
            log.warning("could not write the /failsafe key, which lists the members for failsafe mode: \(failure)")
        case .conflict: break
        }
    }
}

extension TimelineHistory {
    /// Copies the timestamps and leader names from `stored`, the history in the DCS. Sets the leader of the newest row
    /// to `leader` if that row has none, or if `beganNewestTimeline` is true (HA-324 to HA-326).
    mutating func merge(_ stored: TimelineHistory?, leader: MemberName, beganNewestTimeline: Bool) {
        for index in rows.indices.dropLast(beganNewestTimeline ? 1 : 0) {
            if let known = stored?.rows.first(where: {
                $0.timeline == rows[index].timeline && $0.switchpoint == rows[index].switchpoint
            }) {
                rows[index].time = known.time ?? rows[index].time
                rows[index].newLeader = known.newLeader ?? rows[index].newLeader
            }
        }
        if let last = rows.indices.last, beganNewestTimeline || rows[last].newLeader == nil {
            rows[last].newLeader = leader
        }
    }
}
