// The steps before the first HA cycle.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The agent cannot start. The description is one line for the operator.
package struct StartFailure: Error, Sendable, CustomStringConvertible {
    package var description: String
    package init(_ description: String) { self.description = description }
}

final class Startup {
    private var hasAccessedDataDirectory = false

    private let config: ActiveConfiguration
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let requests: RequestQueue
    private let lease: LeaseStatus
    private let leaseKeeper: LeaseKeeper
    private let leaseFile: LeaseFile
    private let failsafe: FailsafeMembership
    private let seals: SealKeeper
    private let stateFiles: StateFiles
    private let postgresObserver: PostgresObserver
    private let flightRecord: FlightRecordKeeper
    private let lostWALReporter: LostWALReporter
    private let instance: AgentInstance
    private let dcs: any DCSClient
    private let peers: any PeerClient
    private let upgrader: any MajorUpgrading
    private let restorer: any ClusterRestoring
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, postgres: PostgresStateCache, ruleState: RuleStateHolder, requests: RequestQueue,
        lease: LeaseStatus, leaseKeeper: LeaseKeeper, leaseFile: LeaseFile, failsafe: FailsafeMembership,
        seals: SealKeeper, stateFiles: StateFiles, postgresObserver: PostgresObserver, flightRecord: FlightRecordKeeper,
        lostWALReporter: LostWALReporter, instance: AgentInstance, dcs: any DCSClient, peers: any PeerClient,
        upgrader: any MajorUpgrading, restorer: any ClusterRestoring, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.postgres = postgres
        self.ruleState = ruleState
        self.requests = requests
        self.lease = lease
        self.leaseKeeper = leaseKeeper
        self.leaseFile = leaseFile
        self.failsafe = failsafe
        self.seals = seals
        self.stateFiles = stateFiles
        self.postgresObserver = postgresObserver
        self.flightRecord = flightRecord
        self.lostWALReporter = lostWALReporter
        self.instance = instance
        self.dcs = dcs
        self.peers = peers
        self.upgrader = upgrader
        self.restorer = restorer
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Verifies that no other agent is running under this member's name (HA-369, DCS-058, DCS-059). Returns false if a
    /// shutdown has been requested. The REST API must start after this step.
    ///
    /// The agent starts even if the DCS is unreachable, because read-only clients, health checks and a primary in
    /// failsafe mode depend on this member.
    func connectAndVerifyName(isolation: isolated any Actor = #isolation) async throws(StartFailure) -> Bool {
        await dcs.apply(DCSTimings(settings))
        let savedLease = await leaseFile.load()
        // Use a shorter DCS timeout if the previous agent process saved a lease. This leaves time for a failsafe check
        // before the lease expires.
        let timeout = savedLease.map { min(settings.retryTimeout, max(.seconds(1), ($0.until - now) / 3)) }
        let deadline = timeout.map { now + $0 } ?? lease.dcsRequestDeadline()
        var roleConflict = config.layered.clusterRoleConflict
        do throws(DCSError) {
            let state = try await readClusterForFirstTime(by: deadline)
            if state.configuration != nil { roleConflict = nil }
            ruleState.recordRead(of: state, me: me)
            if let existing = state.member(me), await peers.isAlive(existing, by: now + .seconds(3)) {
                // Mark the member key as contested. The agent that is already running reports the duplicate name and
                // then restores its member key.
                _ = await dcs.publishMember(existing.withConflictingInstance(instance).json, by: now + .seconds(1))
                throw DCSError(.denied, Reason.memberNameIsTaken.logLine(for: me))
            }
        } catch {
            if error.kind == .denied { throw StartFailure(error.description) }
            if requests.isShuttingDown { return false }
            log.error("waiting on DCS: \(error)")
            await postgresObserver.refresh()
            if let savedLease { inheritLease(savedLease) }
        }
        if let roleConflict { throw StartFailure(roleConflict) }
        if requests.isShuttingDown { return false }
        await failsafe.loadRecordOfExit()
        return true
    }

    /// Repeats a denied request for a few seconds, because a Kubernetes API server that is starting denies every request
    /// until it has loaded its roles.
    private func readClusterForFirstTime(by deadline: Moment, isolation: isolated any Actor = #isolation)
        async throws(DCSError) -> Cluster
    {
        let lastAttempt = min(deadline - .seconds(1), now + .seconds(5))
        while true {
            do throws(DCSError) { return try await dcs.readCluster(by: deadline) } catch {
                guard error.kind == .denied, now < lastAttempt, !requests.isShuttingDown else { throw error }
                await time.sleep(until: now + .milliseconds(500))
            }
        }
    }

    /// Loads the state that previous agent processes have left on disk.
    func restoreState(isolation: isolated any Actor = #isolation) async throws(StartFailure) {
        flightRecord.record(.agentStarted(version: PatroniVersion.text))
        await restorer.recoverAfterAgentExit()
        try await loadFailoverState()
        await upgrader.recoverAfterAgentExit()
        // If the first cycle finds the DCS empty, the data directory determines whether the saved plans still apply.
        if stateFiles.hasSavedPlans { await postgresObserver.refresh() }
        if await stateFiles.loadOtherMembersMarker() { leaseKeeper.record(.clusterHasHadOtherMembers) }
        flightRecord.loadInBackground()
        lostWALReporter.loadInBackground()
    }

    /// Tries to load the state again if the data directory has been inaccessible in every cycle so far. Call it between
    /// two cycles.
    func retryStateOfInaccessibleDirectory() async throws(StartFailure) {
        guard !hasAccessedDataDirectory, case .inaccessible = postgres.latest.directory, postgres.status == .stopped
        else { return hasAccessedDataDirectory = true }
        try await loadFailoverState()
    }

    /// An unreadable seal is an error, because this standby could otherwise confirm commits of a replaced leader.
    private func loadFailoverState() async throws(StartFailure) {
        do throws(FileError) { try await seals.load() } catch {
            throw StartFailure(
                """
                \(error). HINT: A failover that is in progress might depend on this file. Make it readable for the agent, \
                or delete it after this agent has been stopped for "ttl" seconds.
                """)
        }
        await stateFiles.loadLastSeenDCSState()
    }

    /// Continues the previous agent process's lease if PostgreSQL is still running as a primary.
    private func inheritLease(_ savedLease: PersistedLease, isolation: isolated any Actor = #isolation) {
        ruleState.recordPreviousAgentWasLeader()
        guard postgres.latest.mayBeWritable, let remaining = leaseKeeper.inherit(savedLease) else { return }
        if let members = savedLease.failsafePeers { failsafe.restore(members) }
        log.warning(
            """
            resuming as leader after an agent restart: the leader lock of the previous agent process is valid for \
            another \(remaining.wholeSeconds) s
            """
        )
    }
}
