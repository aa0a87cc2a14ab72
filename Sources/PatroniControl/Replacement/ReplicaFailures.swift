// Detects the replicas whose reinitialization after a restore keeps failing.

import PatroniClusterModel
import PatroniSupport

/// The member key does not show such a failure, because the state is `creating replica` again at every retry.
struct ReplicaFailures {
    private var latest: [MemberName: (at: WallTime, reason: String, isRepeated: Bool)] = [:]
    private var nextPoll: Moment?

    mutating func beginPollIfDue(at now: Moment) -> Bool {
        if let nextPoll, now < nextPoll { return false }
        nextPoll = now + .seconds(2)
        return true
    }

    /// Records the last failure in a member's `GET /why` response. Returns a line to print if the reason is new.
    mutating func observe(_ why: JSON?, of member: MemberName, since start: WallTime) -> String? {
        guard let failure = why?["last_failure"], let at = failure["at"]?.wallTime, at > start,
            let reason = failure["why"]?.string, at != latest[member]?.at
        else { return nil }
        let previous = latest[member]
        latest[member] = (at, reason, previous != nil)
        return previous?.reason == reason ? nil : "\(member): \(reason)"
    }

    /// One failure is not enough, because it might precede an attempt that is still running.
    func keepsFailing(_ member: MemberName) -> Bool { latest[member]?.isRepeated == true }
}
