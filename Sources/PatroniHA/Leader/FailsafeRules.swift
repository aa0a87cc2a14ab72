// Rules for failsafe mode, in which the primary keeps running without the DCS as long as all other members agree.

import PatroniClusterModel
import PatroniSupport

/// Failsafe mode cannot cause split-brain, for these reasons (HA-212 to HA-220, HA-382, HA-408):
///
/// 1. No other member can become the leader during the primary's lease. The initial lease lasts `ttl`, counted from
///    just before the last lock renewal was sent to the DCS.
///
/// 2. While the lease is valid, the primary requests consent from every member that `failsafe` might list. A consenting
///    member promises not to acquire the leader lock for `ttl` after the request *arrived*. If all members consent in
///    time, the lease is extended to at most `ttl` after the first request was *sent*. The lease therefore expires
///    before any promise does.
///
/// 3. A member that `failsafe` does not list never takes over, because it checks that key first.
///
/// 4. There is no gap between the lease and the promises. A member refuses consent if it has requested the lock or is
///    being promoted. Once the lease has expired, a member could have taken over and stepped down unnoticed. Responses
///    then count only if the primary is suspended, and every member afterwards reports no newer timeline. A member
///    without a timeline counts only if its server has crashed, or was already stopped before the lease expired.
///
/// 5. A restarted agent might have forgotten a promise. For its first `ttl`, it joins the leader race only if all other
///    listed members report that they are not primaries.
///
/// If only the primary loses the DCS, the leader lock expires, but no replica acquires it while the primary keeps
/// requesting consent. If any member refuses, the lease expires and the primary shuts down.
enum FailsafeRules {
    static let table = RuleTable(
        "failsafe",
        """
        Failsafe mode is enabled, and the DCS has not confirmed this member's leader lock. The member is the primary \
        or is about to become the primary.
        """,
        when: applies,
        [
            Rule(
                "accepted",
                """
                If the DCS is unreachable but all members have agreed not to take over, the primary keeps accepting \
                writes in failsafe mode (HA-040).
                """
            ) {
                situation in
                guard let responses = situation.facts.failsafeResponses, responses.haveAllAccepted,
                    situation.remainingLease > situation.shutdownMarginBeforeLeaseExpiry
                else {
                    return nil
                }
                return .endCycle(
                    .continuingInFailsafe,
                    again: min(.seconds(1), situation.remainingLease - situation.shutdownMarginBeforeLeaseExpiry))
            },
            Rule(
                "ask",
                """
                If the DCS is unreachable, the leader sends a failsafe request to all other members. It does so well \
                before the leader lock expires, to leave time for a retry (HA-213). A primary that was suspended during a \
                pause of its host resumes if all members accept, and none has been promoted.
                """
            ) { situation in
                guard situation.facts.failsafeResponses == nil,
                    let circle = situation.observation.failsafe.peersThatMustConsent,
                    situation.remainingLease > .zero || situation.isSuspendedRecently
                else { return nil }
                return .fetch(.failsafeConsent(circle, by: situation.observation.now + responseTimeout(situation)))
            },
            Rule(
                "not-yet",
                """
                If a member has not accepted the failsafe request and the leader lock is still valid, the primary \
                keeps running. The agent retries both the DCS and the request (HA-408).
                """
            ) { situation in
                guard let responses = situation.facts.failsafeResponses else { return nil }
                return situation.decisionToWaitForDCS(
                    because: .failsafeNotAccepted(left: situation.remainingLease, responses.objections),
                    again: .milliseconds(500))
            },
        ])

    private static func applies(_ situation: Situation) -> Bool {
        guard situation.settings.isFailsafeModeEnabled, !situation.isPaused,
            situation.observation.failsafe.peersThatMustConsent != nil,
            situation.ruleState.bootstrap == .inactive, situation.mayBeWritable || situation.isJobCreatingPrimary,
            situation.job?.isDemotion != true
        else { return false }
        return isLockStateUnknown(situation)
    }

    /// Whether the state of the leader lock is unknown. Failsafe mode does not apply if the DCS explicitly rejected the
    /// request (HA-220).
    private static func isLockStateUnknown(_ situation: Situation) -> Bool {
        if situation.cluster == nil { return true }
        if case .unknown? = situation.facts.lockRenewal { return true }
        if case .unknown? = situation.facts.lockAcquisition { return true }
        return false
    }

    /// The timeout for the other members' responses to a failsafe request. The timeout is half of the remaining lease,
    /// which leaves time to read the DCS again and retry. For slow networks, the minimum is two seconds, capped at the
    /// remaining lease. An agent that was paused until the shutdown is due makes one brief attempt.
    private static func responseTimeout(_ situation: Situation) -> Duration {
        let left = situation.remainingLease - situation.shutdownMarginBeforeLeaseExpiry
        return situation.isSuspendedRecently ? .seconds(2) : max(left / 2, min(.seconds(2), left), .milliseconds(300))
    }
}

/// One member's response to a failsafe request.
package struct FailsafeReply: Sendable, Hashable, Codable {
    package enum Response: Sendable, Hashable, Codable {
        /// The member allows the primary to keep running. The values are the member's LSN and the duration of its
        /// promise not to take over. A nil duration stands for the local `ttl`.
        case accepted(LSN?, for: Duration?)
        case refused(String)
        /// The member did not respond, or its response was malformed.
        case unreachable(String)

        private enum CodingKeys: String, CodingKey { case accepted, refused, unreachable = "silent" }
        private enum AcceptedCodingKeys: String, CodingKey { case _0, `for` }
    }

    package var name: MemberName
    package var response: Response

    private enum CodingKeys: String, CodingKey { case name, response = "answer" }

    package init(name: MemberName, response: Response) {
        self.name = name
        self.response = response
    }
}

/// The responses to one round of failsafe requests.
package struct FailsafeResponses: Sendable, Hashable, Codable {
    package var replies: [FailsafeReply]
    /// Whether all members have shown, after their consent, that none was promoted since the primary's suspension.
    package var excludesInterveningPrimary: Bool?

    private enum CodingKeys: String, CodingKey { case replies, excludesInterveningPrimary }

    package init(_ replies: [FailsafeReply]) { self.replies = replies }

    package var haveAllAccepted: Bool {
        replies.allSatisfy { if case .accepted = $0.response { true } else { false } }
    }

    /// The members that did not agree, with their reasons.
    package var objections: [MemberName: String] {
        var found: [MemberName: String] = [:]
        for reply in replies {
            switch reply.response {
            case .accepted: break
            case .refused(let why), .unreachable(let why): found[reply.name] = why
            }
        }
        return found
    }

    /// The LSN of each member that included an LSN in its response (HA-215).
    package var positions: [MemberName: LSN] {
        var found: [MemberName: LSN] = [:]
        for reply in replies {
            if case .accepted(let position?, for: _) = reply.response { found[reply.name] = position }
        }
        return found
    }

    /// Returns the lease after these failsafe responses. The lease is extended only if all members consent, and
    /// it is still valid or ``excludesInterveningPrimary`` holds. It is never shortened.
    ///
    /// The members' promises last `ttl`, but the extension covers only one more DCS read and one more round of
    /// requests, including retries. The primary therefore reacts to the loss of a member within that shorter time
    /// (HA-408).
    package func extendedLease(
        _ lease: Lease, sentAt sent: Moment, receivedAt now: Moment, _ settings: ClusterSettings
    ) -> Lease {
        guard haveAllAccepted, case .held(let until) = lease, now < until || excludesInterveningPrimary == true else {
            return lease
        }
        let promised = replies.compactMap { if case .accepted(_, for: let time?) = $0.response { time } else { nil } }
        let enough = settings.loopWait + settings.retryTimeout * 2 + settings.shutdownMarginBeforeLeaseExpiry
        return .held(until: max(until, sent + min(enough, settings.ttl, promised.min() ?? settings.ttl)))
    }
}
