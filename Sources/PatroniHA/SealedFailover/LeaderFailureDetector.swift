// Tracks the leader's heartbeats and decides when a member can consider the leader dead.

import PatroniClusterModel
import PatroniSupport

/// Detects a failed leader for sealed failover. The leader is considered unreachable only if both its agent and its
/// PostgreSQL stop responding. A dead agent with a running PostgreSQL is not a reason for a failover, and such an agent
/// could not suspend writes either.
package struct LeaderFailureDetector: Sendable, Hashable {
    private enum PostgresProbeResult: Sendable, Hashable {
        case notProbed
        case unreachable(at: Moment)
        /// The leader's PostgreSQL responded. It is not probed again before the next heartbeat, unless the leader's
        /// fencer is about to terminate it.
        case alive(askAgain: Moment?)
    }

    package private(set) var leader: MemberName?
    private var lastHeartbeatAt = Moment(nanoseconds: 0)
    /// The version of the takeover list (the standbys that can take over in a sealed failover) that the leader's last
    /// heartbeat carried.
    private var lastHeartbeatTakeoverListVersion: KeyVersion?
    private var probeResult = PostgresProbeResult.notProbed
    private var heartbeatSilenceTimeout = Heartbeat.noTakeoverPromiseDuration
    /// Whether the leader's fencer terminates its PostgreSQL when the standbys stop answering heartbeats. If so, that
    /// PostgreSQL is down before a takeover even if only the leader's agent died.
    private var isLeaderFencedOnHeartbeatLoss = false
    /// The time until which this member has promised, in its heartbeat responses, not to take over from this leader.
    /// Lowering `sealed_failover_silence` does not shorten an existing promise.
    private var promisedNoTakeoverUntil = Moment(nanoseconds: 0)

    package init() {}

    package mutating func recordHeartbeat(
        from leader: MemberName, takeoverListVersion stamp: KeyVersion?, at now: Moment, _ settings: ClusterSettings
    ) {
        let end = now + settings.heartbeatPromiseDuration
        promisedNoTakeoverUntil = leader == self.leader ? max(promisedNoTakeoverUntil, end) : end
        (self.leader, lastHeartbeatAt, lastHeartbeatTakeoverListVersion, probeResult) = (leader, now, stamp, .notProbed)
        (heartbeatSilenceTimeout, isLeaderFencedOnHeartbeatLoss) = (
            settings.effectiveSealedFailoverSilence, stamp != nil && settings.takeoverListKey == .successors
        )
    }

    /// Records whether the leader's PostgreSQL responded to a probe.
    package mutating func recordProbe(isServerAlive: Bool, at now: Moment) {
        guard now - lastHeartbeatAt >= Heartbeat.noTakeoverPromiseDuration / 2, probeResult != .alive(askAgain: nil)
        else {
            return
        }
        let awaitsFencer =
            isLeaderFencedOnHeartbeatLoss
            && now - lastHeartbeatAt < heartbeatSilenceTimeout + Heartbeat.noTakeoverPromiseDuration
        probeResult =
            isServerAlive ? .alive(askAgain: awaitsFencer ? now + Heartbeat.period : nil) : .unreachable(at: now)
    }

    /// When the leader's PostgreSQL should be probed next, or nil if no probe is needed.
    package var nextPostgresProbeAt: Moment? {
        guard leader != nil else { return nil }
        return switch probeResult {
        case .notProbed: lastHeartbeatAt + Heartbeat.noTakeoverPromiseDuration / 2
        // Keep probing an unreachable PostgreSQL, because it might come back without its agent.
        case .unreachable(let at): at + Heartbeat.noTakeoverPromiseDuration / 2
        case .alive(let again): again
        }
    }

    /// Returns the leader if its agent or at least its PostgreSQL is reachable.
    package func reachableLeader(at now: Moment) -> MemberName? {
        if case .alive = probeResult { leader } else { now - lastHeartbeatAt < heartbeatSilenceTimeout ? leader : nil }
    }

    /// Returns the leader if neither its agent nor its PostgreSQL is reachable.
    package func unreachableLeader(at now: Moment) -> MemberName? {
        guard case .unreachable = probeResult, now - lastHeartbeatAt >= heartbeatSilenceTimeout else { return nil }
        return leader
    }

    /// Whether the other standbys have also had time to detect that the leader is unreachable. They received the same
    /// last heartbeat and use the same timeout as this member.
    package func haveAllStandbysHadTimeToDetectFailure(at now: Moment) -> Bool {
        unreachableLeader(at: now) != nil && now - lastHeartbeatAt >= heartbeatSilenceTimeout + .milliseconds(200)
    }

    /// Whether this member is allowed to seal (stop receiving WAL from the unreachable leader) on this version of the
    /// takeover list. The leader's last heartbeat must have carried the same version. If the list has changed since,
    /// the leader was alive until then and might no longer allow a sealed failover.
    package func maySeal(on list: TakeoverList, at now: Moment) -> Bool {
        unreachableLeader(at: now) != nil && now - lastHeartbeatAt >= list.heartbeatSilenceTimeout
            && now >= promisedNoTakeoverUntil
            && lastHeartbeatTakeoverListVersion != nil
            && list.versionQualifiedByKey == lastHeartbeatTakeoverListVersion
    }

    /// The next time at which the result of ``unreachableLeader(at:)`` can change without a new event.
    package var nextReachabilityChange: Moment? { leader.map { _ in lastHeartbeatAt + heartbeatSilenceTimeout } }
}
