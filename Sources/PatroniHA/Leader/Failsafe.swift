// Failsafe mode: the store gives no answer, but all other members agree that this primary goes on.

import PatroniClusterModel
import PatroniSupport

/// Why this can't make two primaries (HA-212 to HA-220, HA-382, HA-408):
///
/// 1. A lease is a moment until which no other member can have become leader. At first it is the store's: ttl from before
///    the last renewal was sent.
/// 2. While it is valid, the primary asks all members that the store may list in `failsafe` ("the circle"). A member that
///    agrees promises not to take the leader key for a ttl *from when the question came in*, which is after it was sent. If
///    all agree, and their answers are in before the lease has ended, it is prolonged to ttl at most from before the first
///    question was sent: until then no member of the circle takes over.
/// 3. A member outside the circle can't take over either: it reads the store first, and finds a map without itself.
/// 4. No member has taken over in between: until the lease ended only the store's key counted, and from its promise on each
///    member is bound. A member that had asked the store for the key, or was promoting, does not agree. That is why the
///    answers must be in before the lease ends: else a member could have taken over and stepped down again unnoticed.
/// 5. An agent that has just started may have given a promise that it does not remember; so for the first ttl it races
///    only if all others in the map report that they are no primary.
///
/// So when the standbys reach the store and the primary doesn't, its key expires, all members see that, and none takes the
/// key as long as the primary goes on asking. If one member doesn't agree, the lease ends and the primary stops.
enum Failsafe {
    static let table = RuleTable(
        "failsafe", "The store said nothing about our leader key, and failsafe mode is on.", when: applies,
        [
            Rule("accepted", "All members agree and have promised not to take over: the writes go on (HA-040).") {
                now in
                guard let answers = now.facts.failsafe, answers.areUnanimous, now.leaseLeft > now.safetyMargin else {
                    return nil
                }
                return .settled(.continuingInFailsafe, again: min(.seconds(1), now.leaseLeft - now.safetyMargin))
            },
            Rule("ask", "Long before the lease ends, so that there is time to ask again (HA-213).") { now in
                guard now.facts.failsafe == nil, let circle = now.observation.failsafe.circle,
                    now.leaseLeft > now.safetyMargin
                else { return nil }
                return .ask(.failsafe(circle, by: now.observation.now + patience(now)))
            },
            Rule(
                "not-yet",
                "A member has not agreed (HA-408); the lease is still good, so look at the store and ask again."
            ) { now in
                guard let answers = now.facts.failsafe, now.leaseLeft > now.safetyMargin else { return nil }
                return .settled(
                    .failsafeNotAccepted(left: now.leaseLeft, answers.objections),
                    again: min(.milliseconds(500), now.leaseLeft - now.safetyMargin))
            },
        ])

    private static func applies(_ now: Situation) -> Bool {
        guard now.settings.isFailsafeModeEnabled, !now.isPaused, now.observation.failsafe.circle != nil,
            now.memory.bootstrap == .notOurs, now.mayBeWritable || now.willBeWritable, now.job?.isDemotion != true
        else { return false }
        return isUndecided(now)
    }

    /// A refusal by the store is an answer, and failsafe mode doesn't apply then (HA-220).
    private static func isUndecided(_ now: Situation) -> Bool {
        if now.cluster == nil { return true }
        if case .unknown? = now.facts.renewal { return true }
        if case .unknown? = now.facts.acquisition { return true }
        return false
    }

    /// The members' time to answer comes out of what is left of the lease: half of it, so that there is time for a
    /// second look at the store and another round, but enough for a slow network as long as possible.
    private static func patience(_ now: Situation) -> Duration {
        let left = now.leaseLeft - now.safetyMargin
        return max(left / 2, min(.seconds(2), left))
    }
}

/// What one member of the circle answered.
package struct FailsafeReply: Sendable, Hashable, Codable {
    package enum Answer: Sendable, Hashable, Codable {
        /// The member's position, and how long its promise lasts; nil: its ttl, taken to be the same as this member's.
        case accepted(LSN?, for: Duration?)
        case refused(String)
        /// No answer, or one that can't be read.
        case silent(String)

        private enum CodingKeys: String, CodingKey { case accepted, refused, silent }
        private enum AcceptedCodingKeys: String, CodingKey { case _0, `for` }
    }

    package var name: MemberName
    package var answer: Answer

    private enum CodingKeys: String, CodingKey { case name, answer }

    package init(name: MemberName, answer: Answer) {
        self.name = name
        self.answer = answer
    }
}

/// The answers of one round.
package struct FailsafeAnswers: Sendable, Hashable, Codable {
    package var replies: [FailsafeReply]

    private enum CodingKeys: String, CodingKey { case replies }

    package init(_ replies: [FailsafeReply]) { self.replies = replies }

    package var areUnanimous: Bool {
        replies.allSatisfy { if case .accepted = $0.answer { true } else { false } }
    }

    /// The members that did not agree, with their reasons.
    package var objections: [MemberName: String] {
        var found: [MemberName: String] = [:]
        for reply in replies {
            switch reply.answer {
            case .accepted: break
            case .refused(let why), .silent(let why): found[reply.name] = why
            }
        }
        return found
    }

    /// The positions of the members that reported one (HA-215).
    package var positions: [MemberName: LSN] {
        var found: [MemberName: LSN] = [:]
        for reply in replies {
            if case .accepted(let position?, for: _) = reply.answer { found[reply.name] = position }
        }
        return found
    }

    /// The lease after these answers: prolonged only if all members agree and it is still valid, and never shortened.
    ///
    /// The promise lasts a ttl. The lease uses only as much of it as another read of the store and another round of questions
    /// take, retries included, so that a member that is gone (HA-408) is not covered for longer than that.
    package func prolonged(
        _ lease: Lease, askedAt sent: Moment, answeredAt now: Moment, _ settings: ClusterSettings
    ) -> Lease {
        guard areUnanimous, case .held(let until) = lease, now < until else { return lease }
        let promised = replies.compactMap { if case .accepted(_, for: let time?) = $0.answer { time } else { nil } }
        let enough = settings.loopWait + settings.retryTimeout * 2 + settings.safetyMargin
        return .held(until: max(until, sent + min(enough, settings.ttl, promised.min() ?? settings.ttl)))
    }
}
