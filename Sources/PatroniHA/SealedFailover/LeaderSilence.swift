// What a member hears of its leader, and when it may take the leader for dead.

import PatroniClusterModel
import PatroniSupport

/// A dead agent beside a living PostgreSQL is no reason for a failover, and it can't hold the writes either. So the
/// leader counts as missed only when its PostgreSQL fell silent together with its agent.
package struct LeaderSilence: Sendable, Hashable {
    private enum Server: Sendable, Hashable {
        case unasked
        case silent(at: Moment)
        /// Stays so until the next heartbeat, unless the leader's fencer is about to end the server.
        case alive(askAgain: Moment?)
    }

    package private(set) var leader: MemberName?
    private var heardAt = Moment(nanoseconds: 0)
    /// The stamp of the list that the leader's last heartbeat carried.
    private var carried: KeyVersion?
    private var server = Server.unasked
    private var patience = Heartbeat.promise
    /// The leader's fencer ends PostgreSQL with the promises, so an agent that died alone leaves a silent server by then.
    private var isFenced = false
    /// The end of the longest promise to this leader. Lowering `sealed_failover_silence` does not shorten it.
    private var promisedUntil = Moment(nanoseconds: 0)

    package init() {}

    package mutating func hear(
        _ leader: MemberName, on stamp: KeyVersion?, at now: Moment, _ settings: ClusterSettings
    ) {
        let end = now + settings.heartbeatPromise
        promisedUntil = leader == self.leader ? max(promisedUntil, end) : end
        (self.leader, heardAt, carried, server) = (leader, now, stamp, .unasked)
        (patience, isFenced) = (settings.takeoverSilence, stamp != nil && settings.takeoverKey == .successors)
    }

    /// Takes in whether the leader's PostgreSQL gave a sign of life.
    package mutating func learn(isServerAlive: Bool, at now: Moment) {
        guard now - heardAt >= Heartbeat.promise / 2, server != .alive(askAgain: nil) else { return }
        let awaitsFencer = isFenced && now - heardAt < patience + Heartbeat.promise
        server = isServerAlive ? .alive(askAgain: awaitsFencer ? now + Heartbeat.period : nil) : .silent(at: now)
    }

    /// When the leader's PostgreSQL is to be asked; nil: no need.
    package var nextQuestion: Moment? {
        guard leader != nil else { return nil }
        return switch server {
        case .unasked: heardAt + Heartbeat.promise / 2
        // PostgreSQL may come back without its agent.
        case .silent(let at): at + Heartbeat.promise / 2
        case .alive(let again): again
        }
    }

    /// The leader, while this member hears its agent or at least its PostgreSQL.
    package func heard(at now: Moment) -> MemberName? {
        if case .alive = server { leader } else { now - heardAt < patience ? leader : nil }
    }

    /// The leader, when this member hears nothing of it any more.
    package func missed(at now: Moment) -> MemberName? {
        guard case .silent = server, now - heardAt >= patience else { return nil }
        return leader
    }

    /// The other standbys have heard the same last heartbeat and count the same time, so they miss the leader too.
    package func isMissedByAll(at now: Moment) -> Bool {
        missed(at: now) != nil && now - heardAt >= patience + .milliseconds(200)
    }

    /// A leader depends on promises only once its heartbeats carry the list's current version. If the list has changed since
    /// the last heartbeat, the leader lived until then, and may no longer allow a failover by seals.
    package func maySeal(on list: TakeoverList, at now: Moment) -> Bool {
        missed(at: now) != nil && now - heardAt >= list.silence && now >= promisedUntil && carried != nil
            && list.stamp == carried
    }

    /// When ``missed(at:)`` may change by itself.
    package var nextChange: Moment? { leader.map { _ in heardAt + patience } }
}
