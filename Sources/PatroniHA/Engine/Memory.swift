// What a member remembers from turn to turn: only what can't be seen by looking again.

import PatroniClusterModel
import PatroniSupport

/// Carried from one turn to the next by the shell, changed only here.
package struct Memory: Sendable, Hashable, Codable {
    /// What this member last was, as it presents itself.
    package var role: MemberRole = .uninitialized
    package var divergence: Divergence = .unchecked
    package var bootstrap: BootstrapProgress = .notOurs
    /// When PostgreSQL was seen to be gone though the agent had not stopped it.
    package var crashedAt: Moment?
    package var startFailure: Failure?
    /// Since when PostgreSQL has been stopped.
    package var stoppedSince: Moment?
    /// Since when PostgreSQL has been starting.
    package var startingSince: Moment?
    /// Since when PostgreSQL has been running but not answering.
    package var unresponsiveSince: Moment?
    /// During a promotion: the position that PostgreSQL has replayed, and since when it has stood there.
    package private(set) var replay: Replay?
    /// No leader race before this moment: a promotion of this member was just called off (HA-085, HA-399).
    package var noRaceUntil: Moment?
    /// The leader and the timeline that this member last followed: when one changes, its own WAL may have diverged.
    package var followed: Followed?
    /// The leader that this standby has streamed from, and on which timeline.
    package var streamed: Followed?
    package var cloneFailure: Failure?
    /// Since when the leader key has been free.
    package var unlockedSince: Moment?
    /// The upstream that the standby was last given.
    package var target: FollowTarget?
    /// When a running standby was last given an upstream.
    package var retargetedAt: Moment?
    /// When a rewind was last called off.
    package var rewindPostponedAt: Moment?
    /// When this member's WAL was last compared with the leader's history.
    package var comparedAt: Moment?
    /// This server's position at least a loop ago, and the sample that will take its place.
    package var earlierPosition: LSN?
    private var positionSample: PositionSample?
    /// The timeline that this member has begun itself, until its WAL is known to be part of the leader's history.
    package var ownTimeline: OwnTimeline?
    /// The task that has filled the data directory, until a server is started on it.
    package private(set) var unfinishedCopy: Job?
    /// When permanent logical slots were last copied, or could not be.
    package var slotsCopiedAt: Moment?
    /// This agent has seen a postmaster here.
    package private(set) var hasRun: Bool?
    /// The postmaster is from the time of an agent that held the leader key, and may have been told to promote. Nil:
    /// nothing has shown it or ruled it out.
    package private(set) var mayInheritPromotion: Bool?
    /// The leader lock had this member's name while this agent had no valid lease and PostgreSQL was not a primary.
    package private(set) var isLockUnverified: Bool?
    /// This agent process has had a lease on the leader lock.
    package private(set) var hasHeldLease: Bool?
    private var wasRunning = false
    private var wasPaused = false

    private enum CodingKeys: String, CodingKey {
        case role, divergence, bootstrap, crashedAt, startFailure, stoppedSince, startingSince, unresponsiveSince
        case replay, noRaceUntil, followed, streamed, cloneFailure, unlockedSince, target, retargetedAt
        case rewindPostponedAt, comparedAt, earlierPosition, positionSample, ownTimeline, unfinishedCopy, slotsCopiedAt
        case hasRun, mayInheritPromotion, isLockUnverified, hasHeldLease, wasRunning, wasPaused
    }

    package init() {}

    /// An attempt that failed. The same a moment later would fail again.
    package struct Failure: Sendable, Hashable, Codable {
        package var why: String
        package var at: Moment

        private enum CodingKeys: String, CodingKey { case why, at }
    }

    package struct Replay: Sendable, Hashable, Codable {
        package var position: LSN?
        package var since: Moment

        private enum CodingKeys: String, CodingKey { case position, since }
    }

    private struct PositionSample: Sendable, Hashable, Codable {
        var position: LSN
        var at: Moment

        private enum CodingKeys: String, CodingKey { case position, at }
    }

    package struct Followed: Sendable, Hashable, Codable {
        package var leader: MemberName
        package var timeline: Timeline?

        private enum CodingKeys: String, CodingKey { case leader, timeline }
    }
}

extension Memory {
    /// Takes in what one look shows. Looking twice changes nothing.
    package mutating func look(at now: Observation) {
        if case .cluster(let cluster) = now.store {
            noteLeader(of: cluster, now)
            noteOwnLock(in: cluster, now)
        }
        // The agent has not watched what the operator did in maintenance mode. So the WAL is compared again, even if nothing
        // seems to have changed (HA-021, HA-175, HA-413).
        if wasPaused, !now.settings.isPaused { divergence = .unchecked }
        wasPaused = now.settings.isPaused
        noteReplay(now)
        if now.lease != .none { hasHeldLease = true }
        if now.server != .stopped { hasRun = true }
        if now.server == .stopped || now.server.isPrimary || now.settings.isPaused || now.settings.isStandbyCluster {
            mayInheritPromotion = false
        }
        switch now.server {
        case .running(let server):
            samplePosition(server.position, now)
            noteOwnTimeline(server)
            noteStreaming(server, now)
            wasRunning = true
            crashedAt = nil
            startFailure = nil
            startingSince = nil
            stoppedSince = nil
            unresponsiveSince = nil
            if now.job == nil || role == .uninitialized {
                // PostgreSQL doesn't show whether a standby leads its cluster; the rules decide when it no longer does.
                role = server.isPrimary ? .primary : role == .standbyLeader ? .standbyLeader : .replica
            }
        case .starting:
            wasRunning = true
            startingSince = startingSince ?? now.now
            unresponsiveSince = nil
            if now.job == nil { noteDirectory(now) }
        case .unresponsive:
            unresponsiveSince = unresponsiveSince ?? now.now
            wasRunning = true
            if now.job == nil { noteDirectory(now) }
        case .stopped:
            startingSince = nil
            unresponsiveSince = nil
            noteStopped(now)
        }
    }

    private mutating func noteReplay(_ now: Observation) {
        guard now.job?.job == .promote, now.job?.isPastReturn == true else {
            replay = nil
            return
        }
        // A server that doesn't answer may still replay, but its position is unknown.
        let position = now.server.running?.standby?.replayed ?? replay?.position
        if replay == nil || replay?.position != position { replay = Replay(position: position, since: now.now) }
    }

    private mutating func samplePosition(_ position: LSN, _ now: Observation) {
        if let last = positionSample, now.now - last.at < now.settings.loopWait { return }
        if let last = positionSample { earlierPosition = last.position }
        positionSample = PositionSample(position: position, at: now.now)
    }

    private mutating func noteStopped(_ now: Observation) {
        stoppedSince = stoppedSince ?? now.now
        if wasRunning, now.job == nil {
            crashedAt = crashedAt ?? now.now
            // A server that stopped by itself may have stopped at any position.
            divergence = .unchecked
        }
        wasRunning = false
        if now.directory == .empty { role = .uninitialized } else { noteDirectory(now) }
    }

    /// An agent that has just started, and whose server says nothing, knows from `pg_control` alone what that server is.
    private mutating func noteDirectory(_ now: Observation) {
        // The server was a primary without being seen as one: the agent stood still, and the fencer ended PostgreSQL.
        if ownTimeline == .awaited, now.server == .stopped, case .holds(let control) = now.directory,
            control.state.wasPrimary
        {
            ownTimeline = .left
        }
        guard role == .uninitialized, case .holds(let control) = now.directory else { return }
        role = control.state.wasPrimary ? .primary : .replica
        if control.state.wasPrimary, ownTimeline == nil { ownTimeline = .left }
    }

    private mutating func noteStreaming(_ server: RunningServer, _ now: Observation) {
        guard server.isStreaming, case .cluster(let cluster) = now.store,
            let leader = cluster.leaderMember, leader.name != now.me, leader.role == .primary,
            leader.timeline == server.timeline
        else { return }
        streamed = Followed(leader: leader.name, timeline: server.timeline)
    }

    private mutating func noteOwnTimeline(_ server: RunningServer) {
        switch ownTimeline {
        case .awaited where server.isPrimary: ownTimeline = server.timeline.map(OwnTimeline.begun)
        case .left: ownTimeline = server.standby?.received == nil ? server.timeline.map(OwnTimeline.found) : nil
        default: break
        }
    }

    private mutating func noteLeader(of cluster: Cluster, _ now: Observation) {
        unlockedSince = cluster.isUnlocked ? unlockedSince ?? now.now : nil
        guard let leader = cluster.leader, leader.name != now.me else { return }
        let seen = Followed(leader: leader.name, timeline: cluster.timeline)
        // Another leader, or the same one on a newer timeline (HA-138).
        if let followed, followed != seen { divergence = .unchecked }
        followed = seen
    }

    private mutating func noteOwnLock(in cluster: Cluster, _ now: Observation) {
        if cluster.leaderName != now.me || now.server.isPrimary || now.settings.isStandbyCluster {
            isLockUnverified = nil
        } else if !now.lease.isValid(at: now.now), bootstrap == .notOurs {
            isLockUnverified = true
        }
    }

    /// Takes in the beginning of a job.
    package mutating func began(_ job: Job, at now: Moment) {
        if job == .promote || job == .start(.primary) { isLockUnverified = nil }
        switch job {
        case .bootstrap, .bootstrapStandbyLeader: bootstrap = .running
        case .demote: bootstrap = .notOurs
        case .start(.standby(let upstream)):
            target = upstream
            // The old role must go, or the rules would take this start for that of a second primary.
            if role == .primary || role == .standbyLeader { role = .demoted }
        case .start(.standbyLeader):
            target = .remote
            if role == .primary { role = .demoted }
        case .follow(let upstream, restart: _):
            target = upstream
            retargetedAt = now
        case .start(.primary): target = nil
        case .promote:
            target = nil
            ownTimeline = .awaited
        case .clone, .reinitialize, .reinitializeFromLeader, .restart, .checkDivergence, .rewind, .copySlots, .upgrade:
            break
        }
    }

    /// Takes in the end of a job.
    package mutating func ended(_ job: Job, _ outcome: JobOutcome, at now: Moment, settings: ClusterSettings) {
        let failure: String? = if case .failed(let why) = outcome { why } else { nil }
        let setback = failure.map { Failure(why: $0, at: now) }
        switch job {
        case .bootstrap:
            bootstrap = outcome == .succeeded ? .finished : .failed(failure ?? "it was called off")
        case .bootstrapStandbyLeader:
            bootstrap = outcome == .succeeded ? .finished : .failed(failure ?? "it was called off")
            divergence = .none
            if outcome == .succeeded { role = .standbyLeader }
        case .clone, .reinitialize, .reinitializeFromLeader:
            cloneFailure = setback
            unfinishedCopy = outcome == .succeeded ? job : nil
            divergence = outcome == .succeeded ? .none : .unchecked
            // After a failure the old data may still be there.
            if outcome == .succeeded { ownTimeline = nil }
            wasRunning = false
            crashedAt = nil
            role = outcome == .succeeded ? .replica : role
        case .start, .restart:
            startFailure = setback
            unfinishedCopy = nil
            wasRunning = false
            if job == .start(.standbyLeader), outcome == .succeeded { role = .standbyLeader }
        case .promote:
            if failure != nil { noRaceUntil = now + settings.ttl }
            if outcome == .succeeded { role = .primary }
        case .demote:
            // A server that could not be stopped keeps its role, and has to be stopped again.
            if failure != nil { break }
            mayInheritPromotion = false
            // The old primary may hold WAL that no standby has received (HA-145), on a timeline that an earlier agent has begun.
            if role == .primary, ownTimeline == nil { ownTimeline = .left }
            role = .demoted
            stoppedSince = now
            divergence = .unchecked
            wasRunning = false
            crashedAt = nil
        case .checkDivergence:
            if case .divergence(let found) = outcome { divergence = found }
            if let failure { divergence = .unknown(failure) }
            if divergence == .none { ownTimeline = nil }
            comparedAt = now
        case .copySlots:
            slotsCopiedAt = now
            wasRunning = false
        case .upgrade:
            wasRunning = false
            crashedAt = nil
            // After a failure the old database leads on.
            role = .primary
            if outcome == .succeeded { ownTimeline = nil }
        case .rewind:
            wasRunning = false
            // A cancelled rewind has not failed: it is tried again, but not at once (HA-246).
            divergence = failure.map(Divergence.rewindFailed) ?? (outcome == .succeeded ? .none : .diverged)
            if divergence == .none { ownTimeline = nil }
            rewindPostponedAt = outcome == .cancelled ? now : nil
        case .follow:
            // A standby that moves to another upstream may hold more WAL than the new one (HA-234).
            if outcome == .succeeded { divergence = .unchecked }
        }
        // The cluster was promoted meanwhile: WAL that agrees with the other site's may differ from the new primary's.
        if !settings.isStandbyCluster, job == .rewind(from: .remote) || job == .checkDivergence(from: .remote) {
            divergence = .unchecked
        }
    }

    /// The recorded beginning of a timeline, when this member's timeline of the same number is another one: its own history file
    /// says that it began elsewhere, or this member has begun it without knowing of the recorded one.
    package func twin(of cluster: Cluster?, me: MemberName, ownBeginning: TimelineHistory.Row?) -> TimelineHistory.Row?
    {
        guard let row = cluster?.history?.rows.last else { return nil }
        if let own = ownBeginning, own.timeline == row.timeline, own.switchpoint != row.switchpoint {
            return row
        }
        guard let maker = row.newLeader, maker != me else { return nil }
        switch ownTimeline {
        case .begun(let own) where own == row.timeline.next: return row
        // The member may have been renamed since then. Equal times show that it made the recorded timeline itself.
        case .found(let own) where own == row.timeline.next:
            guard let time = row.time, let ownTime = ownBeginning?.time, time != ownTime else { return nil }
            return row
        default: return nil
        }
    }

    /// The task as operators see it: the first start of a copy is part of making the copy.
    package func whole(of job: Job) -> Job {
        if case .start = job { unfinishedCopy ?? job } else { job }
    }

    /// The standby starts after a demotion, not after a crash.
    func comesBackAfterDemotion(by job: Job) -> Bool {
        if case .start(.standby) = job { role == .demoted && crashedAt == nil && unfinishedCopy == nil } else { false }
    }

    /// Takes in what a new agent finds: the leader key, or a lease, from the agent before it.
    package mutating func formerAgentHasLed() { mayInheritPromotion = mayInheritPromotion ?? true }
    /// Takes in an announcement.
    package mutating func announced(_ role: MemberRole) { self.role = role }
    /// The bootstrap is over, successful or not.
    package mutating func bootstrapClosed() { bootstrap = .notOurs }
}
