// Tracks the leader's heartbeats and decides when a member can consider the leader dead.

import PatroniClusterModel
import PatroniSupport

/// Detects a failed leader for sealed failover. The leader counts as unreachable only if both its agent and its
/// PostgreSQL stop responding. If only the agent has died, no failover starts, because PostgreSQL is still serving
/// clients and no agent could suspend its writes.
package struct LeaderFailureDetector: Sendable, Hashable {
    private enum PostgresProbeResult: Sendable, Hashable {
        case notProbed
        case unreachable(at: Moment)
        /// The leader's PostgreSQL responded. The associated value is the time of the next probe, which is set only if
        /// the leader's fencer is about to terminate PostgreSQL. Otherwise probing stops until the next heartbeat.
        case alive(nextProbeAt: Moment?)
    }

    package private(set) var leader: MemberName?
    /// The beginning of the silence: the last heartbeat, or the end of a later pause of this member.
    private var silenceBeganAt = Moment(nanoseconds: 0)
    /// When this member last showed that it runs, or nil if that is not tracked.
    private var observerRanAt: Moment?
    /// The takeover list version in the leader's last heartbeat. The takeover list names the standbys that can take
    /// over in a sealed failover.
    private var lastHeartbeatTakeoverListVersion: KeyVersion?
    private var probeResult = PostgresProbeResult.notProbed
    private var postgresRespondedAt = Moment(nanoseconds: 0)
    private var heartbeatSilenceTimeout = Heartbeat.noTakeoverPromiseDuration
    /// Whether the leader's fencer terminates PostgreSQL when the standbys stop answering heartbeats. If true, the old
    /// primary is down before a takeover, even if only its agent died.
    private var isLeaderFencedOnHeartbeatLoss = false
    /// When this member's promise not to take over from the leader expires. Each heartbeat response renews the promise.
    /// Lowering `sealed_failover_silence` does not shorten an existing promise.
    private var promisedNoTakeoverUntil = Moment(nanoseconds: 0)

    package init() {}

    package mutating func recordHeartbeat(
        from leader: MemberName, takeoverListVersion listVersion: KeyVersion?, remainingPromise: Duration = .zero,
        at now: Moment, _ settings: ClusterSettings
    ) {
        let end = now + max(settings.heartbeatPromiseDuration, remainingPromise)
        promisedNoTakeoverUntil = leader == self.leader ? max(promisedNoTakeoverUntil, end) : end
        (self.leader, silenceBeganAt, lastHeartbeatTakeoverListVersion, probeResult) = (
            leader, now, listVersion, .notProbed
        )
        (heartbeatSilenceTimeout, isLeaderFencedOnHeartbeatLoss) = (
            settings.effectiveSealedFailoverSilence, listVersion != nil && settings.takeoverListKey == .successors
        )
    }

    /// Call this at least once per heartbeat period. A member that was paused or starved would have missed the leader's
    /// heartbeats, so the silence begins again.
    package mutating func recordObserverRunning(at now: Moment) {
        if wasObserverPaused(at: now) {
            silenceBeganAt = now
            if case .unreachable = probeResult { probeResult = .notProbed }
        }
        observerRanAt = now
    }

    private func wasObserverPaused(at now: Moment) -> Bool {
        observerRanAt.map { now - $0 >= Heartbeat.period + Heartbeat.noTakeoverPromiseDuration / 2 } ?? false
    }

    /// Records whether the leader's PostgreSQL responded to a probe.
    package mutating func recordProbe(isServerAlive: Bool, at now: Moment) {
        guard now - silenceBeganAt >= Heartbeat.noTakeoverPromiseDuration / 2, probeResult != .alive(nextProbeAt: nil)
        else {
            return
        }
        if isServerAlive { postgresRespondedAt = now }
        let awaitsFencer =
            isLeaderFencedOnHeartbeatLoss
            && now - silenceBeganAt < heartbeatSilenceTimeout + Heartbeat.noTakeoverPromiseDuration
        probeResult =
            isServerAlive ? .alive(nextProbeAt: awaitsFencer ? now + Heartbeat.period : nil) : .unreachable(at: now)
    }

    /// When the leader's PostgreSQL should be probed next, or nil if no probe is needed.
    package var nextPostgresProbeAt: Moment? {
        guard leader != nil else { return nil }
        return switch probeResult {
        case .notProbed: heartbeatOverdueAt
        // Keep probing an unreachable PostgreSQL, because it might come back without its agent.
        case .unreachable(let at): at + Heartbeat.noTakeoverPromiseDuration / 2
        case .alive(let again): again
        }
    }

    private var heartbeatOverdueAt: Moment { silenceBeganAt + Heartbeat.noTakeoverPromiseDuration / 2 }

    /// From this time on, a replication message proves that the leader's PostgreSQL has outlasted its heartbeats. A message counts
    /// for only one probe, because the fencer can have suspended the server since.
    package var postgresSilentSince: Moment { max(heartbeatOverdueAt, postgresRespondedAt) }

    /// Returns the deadline of a probe. A login can be slow, so it gets the rest of the silence.
    package func probeDeadline(at now: Moment) -> Moment {
        max(now + Heartbeat.noTakeoverPromiseDuration / 2, silenceBeganAt + heartbeatSilenceTimeout)
    }

    /// Returns the leader if its agent or at least its PostgreSQL is reachable.
    package func reachableLeader(at now: Moment) -> MemberName? {
        if case .alive = probeResult { leader } else { now - silenceBeganAt < heartbeatSilenceTimeout ? leader : nil }
    }

    /// Returns the leader if neither its agent nor its PostgreSQL is reachable.
    package func unreachableLeader(at now: Moment) -> MemberName? {
        guard case .unreachable = probeResult, now - silenceBeganAt >= heartbeatSilenceTimeout,
            !wasObserverPaused(at: now)
        else { return nil }
        return leader
    }

    /// Whether the other standbys have also had time to detect that the leader is unreachable. They received the same
    /// last heartbeat and use the same timeout as this member.
    package func haveAllStandbysHadTimeToDetectFailure(at now: Moment) -> Bool {
        unreachableLeader(at: now) != nil && now - silenceBeganAt >= heartbeatSilenceTimeout + .milliseconds(200)
    }

    /// Whether this member is allowed to seal (stop receiving WAL from the unreachable leader). The version of `list`
    /// must equal the version in the leader's last heartbeat. A newer version means that the leader was still alive
    /// afterwards and might have disabled sealed failover.
    package func maySeal(on list: TakeoverList, at now: Moment) -> Bool {
        unreachableLeader(at: now) != nil && now - silenceBeganAt >= list.heartbeatSilenceTimeout
            && now >= promisedNoTakeoverUntil
            && lastHeartbeatTakeoverListVersion != nil
            && list.versionQualifiedByKey == lastHeartbeatTakeoverListVersion
    }

    /// The next time at which the result of ``unreachableLeader(at:)`` can change without a new event.
    package var nextReachabilityChange: Moment? { leader.map { _ in silenceBeganAt + heartbeatSilenceTimeout } }
}
