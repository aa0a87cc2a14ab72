// Combines the write allowances of both takeover lists. A primary accepts writes only while both allow it.

import PatroniClusterModel
import PatroniSupport

/// The settings determine which list the heartbeats carry. A standby might still use older settings, so any list that
/// was carried limits writes until the DCS has stored a newer version of it.
package struct WriteAllowances: Sendable, Hashable {
    package private(set) var sync = WriteAllowance(.sync)
    package private(set) var successors = WriteAllowance(.successors)

    package init() {}

    package var isExposed: Bool { sync.isExposed || successors.isExposed }
    package func isReplaced(_ me: MemberName) -> Bool { sync.isReplaced(me) || successors.isReplaced(me) }

    // MARK: List updates

    /// Records both lists from a DCS read. `requestedAt` is when the read started.
    package mutating func look(
        at cluster: Cluster, asked: Moment, answered: Moment, by me: MemberName, isPrimary: Bool,
        _ settings: ClusterSettings
    ) {
        sync.look(
            at: TakeoverList(cluster.sync), asked: asked, answered: answered, by: me, isPrimary: isPrimary,
            mayInherit: settings.allowsSealedFailover && !settings.isPaused)
        successors.look(
            at: cluster.successors, asked: asked, answered: answered, by: me, isPrimary: isPrimary,
            mayInherit: !cluster.successors.standbys.isEmpty)
    }

    package mutating func wrote(_ list: TakeoverList, _ outcome: WriteOutcome, answered now: Moment) {
        switch list.key {
        case .sync: sync.wrote(list, outcome, answered: now)
        case .successors: successors.wrote(list, outcome, answered: now)
        }
    }

    package mutating func leaderKeyWasOurs(at asked: Moment) {
        sync.leaderKeyWasOurs(at: asked)
        successors.leaderKeyWasOurs(at: asked)
    }

    // MARK: Heartbeats

    package mutating func carried(_ key: TakeoverList.Key, at now: Moment, by me: MemberName) -> KeyVersion? {
        sync.awaitAnswers(from: now)
        return key == .sync ? sync.carried(at: now, by: me) : successors.carried(at: now, by: me)
    }

    package mutating func promised(by name: MemberName, for span: Duration, sent: Moment) {
        sync.promised(by: name, for: span, sent: sent)
        if successors.list.leader != nil { successors.promised(by: name, for: span, sent: sent) }
    }

    /// Returns true if the refusal contradicts a promise that has not expired.
    package mutating func refused(by name: MemberName, sent: Moment, at now: Moment) -> Bool {
        let revoked = [sync.refused(by: name, sent: sent, at: now), successors.refused(by: name, sent: sent, at: now)]
        return revoked.contains(true)
    }

    package mutating func rest() {
        sync.rest()
        successors.rest()
    }

    package var heardUntil: Moment? { sync.heardUntil }
    package func isHeard(at now: Moment) -> Bool { sync.isHeard(at: now) }

    // MARK: Deadlines

    package func end(of me: MemberName) -> Moment? { Self.earlier(sync.end(of: me), successors.end(of: me)) }

    package func earliestTakeover(from me: MemberName) -> Moment? {
        Self.earlier(sync.earliestTakeover(from: me), successors.earliestTakeover(from: me))
    }

    package func mustHold(at now: Moment, _ me: MemberName) -> Bool {
        sync.step(at: now, me) == .hold || successors.step(at: now, me) == .hold
    }

    package func nextStep(after now: Moment, _ me: MemberName) -> Moment? {
        Self.earlier(sync.nextStep(after: now, me), successors.nextStep(after: now, me))
    }

    private static func earlier(_ one: Moment?, _ other: Moment?) -> Moment? {
        one.map { min($0, other ?? $0) } ?? other
    }
}
