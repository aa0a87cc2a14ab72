// The state that the rules carry from one HA cycle to the next. It holds only facts about the past that a new
// observation cannot provide.

import PatroniClusterModel
import PatroniSupport

/// The agent passes this value from one HA cycle to the next. ``rememberedFacts`` declares when its facts expire.
package struct RuleState: Sendable, Hashable, Codable {
    /// The role that this member last published.
    package var role: MemberRole = .uninitialized
    package var divergence: Divergence = .unchecked
    package var bootstrap: BootstrapProgress = .inactive
    /// When PostgreSQL was found to be down although the agent had not stopped it.
    package var crashedAt: Moment?
    package var startFailure: FailedAttempt?
    /// When PostgreSQL was first seen to be stopped.
    package var stoppedSince: Moment?
    /// When PostgreSQL was first seen to be starting.
    package var startingSince: Moment?
    /// When the running PostgreSQL stopped responding.
    package var unresponsiveSince: Moment?
    /// Occurs only in the flight records of version 1.0.0 and earlier.
    private var replayProgress: ReplayProgress?
    /// This member skips the leader race until this time, because its promotion has just failed (HA-085, HA-399).
    package var raceBackoffUntil: Moment?
    /// The leader and timeline that this member last followed. If the leader or the timeline changes, the local WAL
    /// might have diverged.
    package var lastFollowedLeader: LeaderAndTimeline?
    /// The leader and timeline that this replica last streamed from.
    package var lastLeaderStreamedFrom: LeaderAndTimeline?
    package var cloneFailure: FailedAttempt?
    /// When the leader lock was first seen to be free. A rebuilt member counts from when its server runs, so that a long
    /// rebuild does not use up the time for which the member waits for others.
    package var leaderLockFreeSince: Moment?
    /// When this member first yielded to a better candidate in the current election.
    package var yieldingSince: Moment?
    /// The upstream that the replica was last configured with.
    package var configuredUpstream: FollowTarget?
    /// When the upstream of the running replica was last changed.
    package var upstreamChangedAt: Moment?
    /// When a rewind was last cancelled. The next attempt is delayed from this time.
    package var rewindPostponedAt: Moment?
    /// When this member's WAL was last compared with the leader's history.
    package var divergenceCheckedAt: Moment?
    /// The local LSN as sampled at least `loop_wait` ago, for detecting whether WAL is still arriving. Each new sample
    /// moves the previous `positionSample` here.
    package var lsnOneLoopWaitAgo: LSN?
    private var positionSample: PositionSample?
    /// The timeline that this member's own promotion created. The value becomes nil once the local WAL is verified not
    /// to have diverged from the leader.
    package var ownTimeline: OwnTimelineState?
    /// The clone or reinitialize job that populated the data directory. The value is cleared once PostgreSQL has been
    /// started on that directory.
    package private(set) var cloneJobAwaitingFirstStart: Job?
    /// When the last attempt to copy permanent logical slots ended. A clone or a rewind removes the slots, and clears it.
    package var slotsCopiedAt: Moment?
    /// Whether this agent has seen a running postmaster.
    package private(set) var hasSeenPostmaster: Bool?
    /// Whether a promotion request from the previous agent process might still be pending in PostgreSQL. The value
    /// starts as nil. It becomes true if that process left a leader lock or lease behind, and false once no request can
    /// be pending.
    package private(set) var mayHavePromotionRequestFromPreviousAgent: Bool?
    /// Whether this member holds a leader lock that it might not have won in an election. The flag is set if the lock
    /// has this member's name while the agent has no valid lease and PostgreSQL is not a primary.
    package private(set) var hasLockWithoutProofOfElection: Bool?
    /// Whether this agent process has ever held the leader lock with a lease.
    package private(set) var hasHeldLease: Bool?
    /// Whether a cancelled switchover might have stopped the primary, which must then be started again.
    package private(set) var isSwitchoverCancelled: Bool?
    /// Whether the primary was stopped only because the DCS was unreachable, and has not been started since.
    var wasStoppedWithoutDCS: Bool?
    /// Whether the primary was found dead after its lease had ended, as it is if the fencer has killed it.
    var wasFenced: Bool?
    /// When this agent found the leader lock from before a reboot, or its primary fenced. It is nil once any member has become the primary.
    package internal(set) var recoveringAsLeaderSince: Moment?
    /// Since when every probe of a former leader that is not fenced has failed.
    package var formerLeaderUnreachableSince: Moment?
    /// Since when this leader's pod has been disrupted while another pod is not. A switchover request restarts the period.
    package private(set) var leadingInDisruptedPodSince: Moment?
    /// The database that the facts about the local WAL refer to.
    var systemIdentifier: SystemIdentifier?
    var lastCheckpoint: LSN?
    var wasStandbyCluster: Bool?
    private var wasPostgresRunning = false
    private var wasInMaintenanceMode = false

    private enum CodingKeys: String, CodingKey {
        case role, divergence, bootstrap, crashedAt, startFailure, stoppedSince, startingSince, unresponsiveSince
        case replayProgress = "replay", raceBackoffUntil = "noRaceUntil", lastFollowedLeader = "followed",
            lastLeaderStreamedFrom =
            "streamed", cloneFailure, leaderLockFreeSince = "unlockedSince", configuredUpstream = "target",
            upstreamChangedAt = "retargetedAt"
        case rewindPostponedAt, divergenceCheckedAt = "comparedAt", lsnOneLoopWaitAgo = "earlierPosition",
            positionSample, ownTimeline,
            cloneJobAwaitingFirstStart = "unfinishedCopy", slotsCopiedAt
        case hasSeenPostmaster = "hasRun", mayHavePromotionRequestFromPreviousAgent = "mayInheritPromotion",
            hasLockWithoutProofOfElection = "isLockUnverified", hasHeldLease, wasPostgresRunning = "wasRunning",
            wasInMaintenanceMode = "wasPaused", isSwitchoverCancelled, recoveringAsLeaderSince, systemIdentifier,
            formerLeaderUnreachableSince, leadingInDisruptedPodSince, yieldingSince, wasStoppedWithoutDCS,
            wasStandbyCluster, wasFenced, lastCheckpoint
    }

    package init() {}

    private struct PositionSample: Sendable, Hashable, Codable {
        var position: LSN
        var at: Moment

        private enum CodingKeys: String, CodingKey { case position, at }
    }
}

extension RuleState {
    /// Updates the state from an observation. The update is idempotent.
    package mutating func update(with observation: Observation) {
        checkScopes(against: observation)
        if case .cluster(let cluster) = observation.dcs {
            recordLeader(of: cluster, observation)
            updateLockVerification(in: cluster, observation)
            let isDisrupted =
                cluster.leaderName == observation.me && cluster.leaderMember?.isPodDisrupted == true
                && !cluster.members.allSatisfy(\.isPodDisrupted)
            leadingInDisruptedPodSince = isDisrupted ? leadingInDisruptedPodSince ?? observation.now : nil
        }
        // When maintenance mode ends, check again whether the WAL has diverged, even if nothing seems to have changed.
        // The agent does not track what the operator does in maintenance mode (HA-021, HA-175, HA-413).
        if wasInMaintenanceMode, !observation.settings.isPaused { divergence = .unchecked }
        wasInMaintenanceMode = observation.settings.isPaused
        if observation.lease != .none { hasHeldLease = true }
        if observation.server != .stopped { hasSeenPostmaster = true }
        if observation.server == .stopped || observation.server.isPrimary || observation.settings.isPaused
            || observation.settings.isStandbyCluster
        {
            mayHavePromotionRequestFromPreviousAgent = false
        }
        switch observation.server {
        case .running(let server):
            samplePosition(server.position, observation)
            recordOwnTimeline(server)
            recordLeaderStreamedFrom(server, observation)
            wasPostgresRunning = true
            (crashedAt, isSwitchoverCancelled, wasFenced) = (nil, nil, nil)
            (startFailure, startingSince, stoppedSince, unresponsiveSince) = (nil, nil, nil, nil)
            if observation.job == nil || role == .uninitialized {
                // Keep the standby leader role for a server in recovery. PostgreSQL does not show whether a replica is
                // the standby leader, so only the rules can clear that role.
                role = server.isPrimary ? .primary : role == .standbyLeader ? .standbyLeader : .replica
            }
        case .starting:
            wasPostgresRunning = true
            // A server that is shutting down also rejects connections.
            let isStopping =
                if case .restart = observation.job?.job { observation.job?.isIrreversible == false } else { false }
            (startingSince, unresponsiveSince) = (isStopping ? nil : startingSince ?? observation.now, nil)
            guard observation.job == nil else { break }
            deriveRoleFromControlData(observation)
            // A former primary can replay later timelines from the archive before it is first seen running.
            if ownTimeline == .predatesAgentWithUnknownID, case .initialized(let control) = observation.dataDirectory {
                ownTimeline = control.newestTimeline.map(OwnTimelineState.predatesAgent) ?? ownTimeline
            }
        case .unresponsive:
            unresponsiveSince = unresponsiveSince ?? observation.serverUnresponsiveSince ?? observation.now
            wasPostgresRunning = true
            if observation.job == nil { deriveRoleFromControlData(observation) }
        case .stopped:
            (startingSince, unresponsiveSince) = (nil, nil)
            recordStopped(observation)
        }
        if leaderLockFreeSince == nil || wasInMaintenanceMode || observation.isStreamingFromServerWithoutAgent {
            formerLeaderUnreachableSince = nil
        }
        recoveringAsLeaderSince = recoveryStart(observation)
    }

    private mutating func samplePosition(_ position: LSN, _ observation: Observation) {
        if let last = positionSample, observation.now - last.at < observation.settings.loopWait { return }
        if let last = positionSample { lsnOneLoopWaitAgo = last.position }
        positionSample = PositionSample(position: position, at: observation.now)
    }

    private mutating func recordStopped(_ observation: Observation) {
        stoppedSince = stoppedSince ?? observation.now
        if wasPostgresRunning, observation.job == nil {
            let hasLeaseEnded = hasHeldLease == true && !observation.lease.isValid(at: observation.now)
            wasFenced = crashedAt == nil && role == .primary && hasLeaseEnded && !wasInMaintenanceMode ? true : nil
            crashedAt = crashedAt ?? observation.now
            // Check for divergence again, because a server that crashed might have stopped at any LSN.
            divergence = .unchecked
        }
        wasPostgresRunning = false
        // If the lock has outlasted the outage, the primary is started as after a restart of the agent, without a promotion.
        if wasStoppedWithoutDCS == true, !observation.settings.isPaused, !observation.settings.isStandbyCluster {
            role = Situation(observation, self).holdsLeaderLock ? .primary : .demoted
        }
        if observation.dataDirectory == .empty { role = .uninitialized } else { deriveRoleFromControlData(observation) }
    }

    /// Derives the role from `pg_control`. A newly started agent has no other source for the role while PostgreSQL is
    /// not responding.
    private mutating func deriveRoleFromControlData(_ observation: Observation) {
        // Handle a promotion that finished while the agent was frozen, after which the fencer terminated PostgreSQL. In
        // that case the promotion is still recorded as pending, but `pg_control` shows a primary.
        if ownTimeline == .promotionStarted, observation.server == .stopped,
            case .initialized(let control) = observation.dataDirectory,
            control.state.wasPrimary
        {
            ownTimeline = .predatesAgentWithUnknownID
        }
        guard role == .uninitialized, case .initialized(let control) = observation.dataDirectory else { return }
        role = control.state.wasPrimary ? .primary : .replica
        if control.state.wasPrimary, ownTimeline == nil { ownTimeline = .predatesAgentWithUnknownID }
    }

    private mutating func recordLeaderStreamedFrom(_ server: RunningServer, _ observation: Observation) {
        guard server.isStreaming, case .cluster(let cluster) = observation.dcs,
            let leader = cluster.leaderMember, leader.name != observation.me, leader.role == .primary,
            leader.timeline == server.timeline
        else { return }
        lastLeaderStreamedFrom = LeaderAndTimeline(leader: leader.name, timeline: server.timeline)
    }

    private mutating func recordOwnTimeline(_ server: RunningServer) {
        switch ownTimeline {
        case .promotionStarted where server.isPrimary:
            ownTimeline = server.timeline.map(OwnTimelineState.createdByOwnPromotion)
        case .predatesAgentWithUnknownID:
            ownTimeline = server.standby?.received == nil ? server.timeline.map(OwnTimelineState.predatesAgent) : nil
        default: break
        }
    }

    private mutating func recordLeader(of cluster: Cluster, _ observation: Observation) {
        if observation.isUnconfirmedClone == true, observation.server.running == nil { leaderLockFreeSince = nil }
        leaderLockFreeSince = cluster.isLeaderLockFree ? leaderLockFreeSince ?? observation.now : nil
        if !cluster.isLeaderLockFree, observation.sealedFailover.seal?.applies(to: cluster) != true {
            yieldingSince = nil
        }
        guard let leader = cluster.leader, leader.name != observation.me else { return }
        let seen = LeaderAndTimeline(leader: leader.name, timeline: cluster.timeline)
        // A new leader or a new timeline requires another divergence check (HA-138).
        if let lastFollowedLeader, lastFollowedLeader != seen { divergence = .unchecked }
        lastFollowedLeader = seen
    }

    private mutating func updateLockVerification(in cluster: Cluster, _ observation: Observation) {
        if cluster.leaderName != observation.me || observation.server.isPrimary || observation.settings.isStandbyCluster
        {
            hasLockWithoutProofOfElection = nil
        } else if !observation.lease.isValid(at: observation.now), bootstrap == .inactive {
            hasLockWithoutProofOfElection = true
        }
    }

    /// Records that a job has started.
    package mutating func recordJobStart(_ job: Job, at now: Moment) {
        (isSwitchoverCancelled, wasStoppedWithoutDCS) = (nil, nil)
        if job == .promote || job == .start(.primary) { hasLockWithoutProofOfElection = nil }
        switch job {
        case .bootstrap, .bootstrapStandbyLeader: bootstrap = .running
        case .demote: bootstrap = .inactive
        case .start(.standby(let upstream)):
            configuredUpstream = upstream
            // Mark a former leader as demoted when it starts as a replica. With its old role, the rules would treat the
            // server as a second primary.
            if role == .primary || role == .standbyLeader { role = .demoted }
        case .start(.standbyLeader):
            configuredUpstream = .remote
            if role == .primary { role = .demoted }
        case .follow(let upstream, restart: _):
            configuredUpstream = upstream
            upstreamChangedAt = now
            if role == .primary { role = .demoted }
        case .start(.primary): configuredUpstream = nil
        case .promote:
            (configuredUpstream, raceBackoffUntil) = (nil, nil)
            ownTimeline = .promotionStarted
        case .clone, .reinitialize, .reinitializeFromLeader, .restart, .checkDivergence, .rewind, .copySlots,
            .majorUpgrade, .restore, .activateRestoredData, .prepareHandover:
            break
        }
    }

    /// Records that a job has ended.
    package mutating func recordJobEnd(_ job: Job, _ outcome: JobOutcome, at now: Moment, settings: ClusterSettings) {
        let failure: String? = if case .failed(let why) = outcome { why } else { nil }
        let failureRecord = failure.map { FailedAttempt(reason: $0, at: now) }
        switch job {
        case .bootstrap:
            bootstrap = outcome == .succeeded ? .awaitingPublicationInDCS : .failed(failure ?? "the job was cancelled")
        case .bootstrapStandbyLeader:
            bootstrap = outcome == .succeeded ? .awaitingPublicationInDCS : .failed(failure ?? "the job was cancelled")
            divergence = .none
            if outcome == .succeeded { role = .standbyLeader }
        case .clone, .reinitialize, .reinitializeFromLeader:
            cloneFailure = failureRecord
            cloneJobAwaitingFirstStart = outcome == .succeeded ? job : nil
            // After a failed clone, the old data might still exist.
            if outcome == .succeeded { discardFacts(about: .dataCopy) }
            divergence = outcome == .succeeded ? .none : .unchecked
            wasPostgresRunning = false
            crashedAt = nil
            slotsCopiedAt = nil
            role = outcome == .succeeded ? .replica : role
        case .start, .restart:
            startFailure = failureRecord
            cloneJobAwaitingFirstStart = nil
            wasPostgresRunning = false
            if job == .start(.standbyLeader), outcome == .succeeded { role = .standbyLeader }
        case .promote:
            if failure != nil { raceBackoffUntil = now + settings.ttl }
            if outcome == .succeeded { role = .primary }
        case .prepareHandover: break
        case .demote(let mode):
            wasStoppedWithoutDCS = mode == .withoutDCS && role == .primary && outcome == .succeeded ? true : nil
            recordDemotionEnd(outcome, at: now)
        case .checkDivergence:
            if case .divergenceChecked(let found) = outcome { divergence = found }
            if let failure { divergence = .comparisonFailed(failure) }
            if divergence == .none { ownTimeline = nil }
            divergenceCheckedAt = now
        case .copySlots:
            slotsCopiedAt = now
            wasPostgresRunning = false
        case .majorUpgrade, .restore, .activateRestoredData:
            cloneFailure = failureRecord
            wasPostgresRunning = false
            crashedAt = nil
            // After a failed upgrade or restore, the old database remains the primary.
            role = .primary
            if outcome == .succeeded { discardFacts(about: .dataCopy) }
        case .rewind:
            wasPostgresRunning = false
            (slotsCopiedAt, lastCheckpoint) = (nil, nil)
            // A cancelled rewind is not a failure. It is retried after a delay (HA-246).
            divergence = failure.map(Divergence.rewindFailed) ?? (outcome == .succeeded ? .none : .diverged)
            if case .divergenceChecked(let found) = outcome { (divergence, divergenceCheckedAt) = (found, now) }
            if divergence == .none { ownTimeline = nil }
            rewindPostponedAt = outcome == .cancelled ? now : nil
        case .follow:
            // Require a new divergence check after an upstream change, because the replica might have more WAL than its
            // new upstream (HA-234).
            if outcome == .succeeded { divergence = .unchecked }
        }
        // If the standby cluster was promoted during the job, check for divergence again. WAL that matches the remote
        // primary might still differ from the WAL of the new local primary.
        if !settings.isStandbyCluster, job == .rewind(from: .remote) || job == .checkDivergence(from: .remote) {
            divergence = .unchecked
        }
    }

    private mutating func recordDemotionEnd(_ outcome: JobOutcome, at now: Moment) {
        switch outcome {
        // If PostgreSQL could not be stopped, keep the role unchanged, so that the rules retry the demotion.
        case .failed: return
        case .switchoverCancelled: return (isSwitchoverCancelled, wasPostgresRunning) = (true, false)
        case .succeeded, .cancelled, .divergenceChecked: break
        }
        mayHavePromotionRequestFromPreviousAgent = false
        // Treat the demoted primary's timeline as created by this member, even if the promotion happened before
        // this agent started. The timeline might contain WAL that no replica received (HA-145).
        if role == .primary, ownTimeline == nil { ownTimeline = .predatesAgentWithUnknownID }
        role = .demoted
        stoppedSince = now
        divergence = .unchecked
        wasPostgresRunning = false
        crashedAt = nil
    }

    /// Returns the job to report to operators. The first start of a clone is reported as part of the clone job.
    package func jobShownToOperators(for job: Job) -> Job {
        if case .start = job { cloneJobAwaitingFirstStart ?? job } else { job }
    }

    /// Whether the job starts a replica after a demotion, as opposed to after a crash.
    func isStartAfterDemotion(_ job: Job) -> Bool {
        if case .start(.standby) = job {
            role == .demoted && crashedAt == nil && cloneJobAwaitingFirstStart == nil
        } else {
            false
        }
    }

    /// Records that the previous agent left a leader lock or a lease behind.
    package mutating func recordPreviousAgentHeldLock() {
        mayHavePromotionRequestFromPreviousAgent = mayHavePromotionRequestFromPreviousAgent ?? true
    }
    /// Records the role that this member has reported to the callbacks and the DCS.
    package mutating func recordRole(_ role: MemberRole) {
        // The last comparison might have been with this cluster's own primary.
        if role == .standbyLeader, divergence == .none { divergence = .unchecked }
        self.role = role
    }
    mutating func recordSwitchoverRequest(at now: Moment) { leadingInDisruptedPodSince = now }
    /// Marks the bootstrap as over, whether or not it succeeded.
    package mutating func endBootstrap() { bootstrap = .inactive }
}
