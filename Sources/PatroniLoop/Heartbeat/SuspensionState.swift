// Whether PostgreSQL must be suspended, and which signal it has last received.

import PatroniClusterModel
import PatroniSupport

struct SuspensionState {
    enum Signal { case suspend, resume }

    /// The time at which suspending PostgreSQL became necessary, or nil if PostgreSQL is allowed to run.
    private(set) var requiredSince: Moment?
    /// The last signal to the running postmaster. Nil means unknown, because a previous agent process might have suspended it.
    private var lastSignal: Signal?
    /// Whether PostgreSQL is resumed only with a valid lease. That is the case if the lease has ended, or if a previous agent
    /// process has suspended PostgreSQL for an unknown reason.
    private(set) var awaitsLease = false
    /// Whether a suspension that the agent observes must have come from the previous agent process. This becomes false
    /// when the agent sends its first signal or sees the postmaster exit.
    private var canAdoptPreviousSuspension = true
    private var resumedAt: Moment?
    private var suspensionVerifiedAt: Moment?

    /// Whether PostgreSQL must be suspended or has not been resumed yet.
    var isRequiredOrInEffect: Bool { requiredSince != nil || lastSignal == .suspend }
    /// Whether PostgreSQL must be suspended and the signal has been sent.
    var isRequiredAndSignalSent: Bool { requiredSince != nil && lastSignal == .suspend }

    /// The signal that the running postmaster has yet to receive.
    var pendingSignal: Signal? {
        let required: Signal = requiredSince == nil ? .resume : .suspend
        return lastSignal == required ? nil : required
    }

    /// Returns whether a status query that began at `start` might have failed because of the suspension.
    func wasSuspended(since start: Moment) -> Bool { isRequiredOrInEffect || resumedAt.map { $0 >= start } == true }

    /// The signal is sent even if the fencer has sent one, because only the agent blocks file writes.
    mutating func begin(at now: Moment) { (requiredSince, suspensionVerifiedAt, lastSignal) = (now, now, nil) }

    /// The limits of a suspension count from `now`, because the agent could not end it while it was frozen.
    mutating func awaitLease(at now: Moment) {
        if requiredSince == nil { begin(at: now) } else { requiredSince = now }
        awaitsLease = true
    }

    /// Ends the requirement to suspend PostgreSQL. Returns when the suspension began, or nil if there was none.
    mutating func end() -> Moment? {
        awaitsLease = false
        return requiredSince.take()
    }

    /// Records that the previous agent process left PostgreSQL suspended.
    mutating func adoptPreviousAgentSuspension(at now: Moment) {
        guard canAdoptPreviousSuspension else { return }
        if requiredSince == nil { begin(at: now) }
        (lastSignal, awaitsLease, canAdoptPreviousSuspension) = (.suspend, true, false)
    }

    mutating func markSuspended() { (lastSignal, canAdoptPreviousSuspension) = (.suspend, false) }

    mutating func markResumed(at now: Moment) {
        if lastSignal == .suspend { resumedAt = now }
        (lastSignal, canAdoptPreviousSuspension) = (.resume, false)
    }

    /// Returns whether it is time to verify that PostgreSQL is still suspended. During a suspension, this is true once
    /// per heartbeat period.
    mutating func beginVerificationIfDue(at now: Moment) -> Bool {
        guard isRequiredAndSignalSent, let last = suspensionVerifiedAt, now - last >= Heartbeat.period else {
            return false
        }
        suspensionVerifiedAt = now
        return true
    }

    /// Forgets the last signal, so that it is sent again. Use this if there was no postmaster to receive the signal, or
    /// if another program has resumed PostgreSQL.
    mutating func markSignalLost() { lastSignal = nil }

    /// Resets the state, because the next postmaster starts unsuspended.
    mutating func markPostmasterExited() {
        (requiredSince, lastSignal, awaitsLease, canAdoptPreviousSuspension) = (nil, nil, false, false)
    }
}
