// Computes how long a primary can accept writes, based on its standbys' promises.

import PatroniClusterModel
import PatroniSupport

/// With sealed failover, another member can be promoted long before the lease expires. That requires q + 1 of the
/// standbys in a ``TakeoverList`` to seal, and they seal only on a version that a heartbeat has carried.
///
/// Writes are therefore safe until a heartbeat carries the list's current version, because only the expiry of the lease
/// allows a takeover before that. Afterwards they are safe as long as all but q of the standbys have promised not to
/// seal.
///
/// When the promises run out, this member must write a new list in its own name. The DCS accepts that write from either
/// this member or a successor, but never from both.
///
/// Each promise is measured from before its request was sent. The other members measure from its arrival, which is
/// later.
package struct WriteAllowance: Sendable, Hashable {
    /// Whether standbys might have received this member's heartbeats, and can therefore seal when the heartbeats stop.
    private enum TakeoverRisk: Sendable, Hashable {
        /// The agent has just started, and has not read the list yet.
        case unknown
        case none
        /// An earlier agent of this member might have sent heartbeats at an unknown time.
        case inherited
        case since(Moment)
    }

    private var takeoverRisk = TakeoverRisk.unknown
    /// The list as last read or written.
    package private(set) var list: TakeoverList
    /// When the response to this member's last write arrived. A read that started earlier might not include the write.
    private var lastWriteConfirmedAt = Moment(nanoseconds: 0)
    /// When the list was found missing although this member did not remove it. Only a new leader can have removed it.
    private var missingSince: Moment?
    /// The expiry of each promise, by normalized member name.
    private var promises: [String: Moment] = [:]
    /// The expiry of the same promises at their full duration, which for `/sync` is the standby's
    /// `sealed_failover_silence`.
    private var fullPromises: [String: Moment] = [:]
    /// Responses to heartbeats that were sent before this moment are ignored.
    private var revokedBefore: Moment?
    /// The deadline for the first promise, or nil if no heartbeats are being sent.
    private var firstResponseDeadline: Moment?

    package init(_ key: TakeoverList.Key) { list = key == .sync ? TakeoverList(.none) : .noSuccessors }

    /// Whether another member could take over before the lease expires.
    package var isEarlyTakeoverPossible: Bool {
        switch takeoverRisk {
        case .none, .unknown: false
        case .inherited, .since: true
        }
    }

    /// Whether another member has replaced a list that this member's heartbeats carried.
    package func isReplaced(_ me: MemberName) -> Bool {
        isEarlyTakeoverPossible && list.leader != nil && !list.isLed(by: me)
    }

    // MARK: List updates

    /// Records a list that was read from the DCS. `requestedAt` is when the read started. `mayInherit` is true if an
    /// earlier agent of this member might have sent heartbeats.
    package mutating func observe(
        _ list: TakeoverList, requestedAt: Moment, receivedAt: Moment, by me: MemberName, isPrimary: Bool, mayInherit: Bool
    ) {
        guard requestedAt >= lastWriteConfirmedAt else { return }
        let isOurs = list.isLed(by: me)
        if takeoverRisk == .unknown { takeoverRisk = isOurs && mayInherit ? .inherited : .none }
        // The version that the heartbeats carried has been replaced permanently, and this server accepts no writes.
        if !isOurs, !isPrimary { takeoverRisk = .none }
        missingSince = list.leader == nil && isEarlyTakeoverPossible ? missingSince ?? receivedAt : nil
        self.list = list
    }

    /// Records that this member wrote the list, for any reason.
    package mutating func recordWrite(_ new: TakeoverList, _ outcome: WriteOutcome, receivedAt now: Moment) {
        // If there was no response, the version that the heartbeats carried might still exist. Kubernetes also keeps
        // the version if the value is unchanged.
        guard case .written(let version) = outcome, version == nil || version != list.version else { return }
        list = new.with(version)
        (takeoverRisk, missingSince, lastWriteConfirmedAt) = (.none, nil, now)
    }

    /// Records that this member held the leader lock. A successor takes the lock before it can remove the list, so
    /// holding the lock after the list disappeared proves that there was no takeover.
    package mutating func recordLockHeld(at requestedAt: Moment) {
        if let missingSince, requestedAt > missingSince { (takeoverRisk, self.missingSince) = (.none, nil) }
    }

    // MARK: Heartbeats

    /// Starts the timeout for the first response, so that it is detected if no member ever responds.
    mutating func expectResponses(from now: Moment) { firstResponseDeadline = firstResponseDeadline ?? now + Heartbeat.promiseDuration }

    /// Starts a round of heartbeats and returns the stamp that they carry. If it is nil, they only request promises.
    package mutating func beginHeartbeatRound(at now: Moment, by me: MemberName) -> KeyVersion? {
        expectResponses(from: now)
        guard list.isLed(by: me), let stamp = list.qualifiedVersion else { return nil }
        if !isEarlyTakeoverPossible {
            // Without promises, the allowance would expire immediately and force another write of the list.
            guard let end = quorumExpiry, end > now else { return nil }
            takeoverRisk = .since(now)
        }
        return stamp
    }

    package mutating func recordPromise(by name: MemberName, for span: Duration, sent: Moment) {
        guard sent >= revokedBefore ?? sent else { return }
        promises[name.normalized] = max(promises[name.normalized] ?? sent, sent + min(span, Heartbeat.promiseDuration))
        if list.key == .sync {
            fullPromises[name.normalized] = max(fullPromises[name.normalized] ?? sent, sent + span - span / 50)
        }
    }

    /// Records that a member rejected a heartbeat. If its promise has not expired by the local clock, that clock might
    /// have been stopped, as in a paused virtual machine. In that case all older promises are revoked, and the result
    /// is true.
    package mutating func recordRefusal(by name: MemberName, sent: Moment, at now: Moment) -> Bool {
        let sameRound = sent + Heartbeat.promiseDuration
        guard let last = promises[name.normalized], last <= sameRound, let end = promiseExpiry(of: name),
            now < max(end, fullPromises[name.normalized] ?? end)
        else { return false }
        promises = promises.filter { $0.key != name.normalized && $0.value >= sameRound }
        fullPromises = fullPromises.filter { [promises] in promises[$0.key] != nil }
        revokedBefore = max(sent, revokedBefore ?? sent)
        return true
    }

    /// Discards all promises, because this member is no longer the leader and sends no heartbeats.
    package mutating func stopHeartbeats() { (promises, fullPromises, firstResponseDeadline) = ([:], [:], nil) }

    /// The time until which at least one member, synchronous or not, is known to be in contact. It is nil if no
    /// heartbeats are being sent.
    package var reachableUntil: Moment? { firstResponseDeadline.map { max($0, promises.values.max() ?? $0) } }

    package func isReachable(at now: Moment) -> Bool { reachableUntil.map { now < $0 } ?? true }

    // MARK: Deadlines

    private var requiredPromises: Int { list.standbys.count - list.quorum }

    /// Returns the time until which a standby does not seal on this list. Clocks can drift by 2%, and the fixed margin
    /// covers that only for the two-second promises of `/sync`.
    private func promiseExpiry(of name: MemberName) -> Moment? {
        guard let end = promises[name.normalized] else { return nil }
        return list.key == .sync ? end : end - Heartbeat.promiseDuration + list.silenceTimeout - list.silenceTimeout / 50
    }

    /// When too few promises will remain, or nil if there never were enough.
    private var quorumExpiry: Moment? { lastMomentWithEnoughPromises(list.standbys.compactMap(promiseExpiry)) }

    private func lastMomentWithEnoughPromises(_ ends: [Moment]) -> Moment? {
        let kept = ends.sorted(by: >)
        return requiredPromises > 0 && kept.count >= requiredPromises ? kept[requiredPromises - 1] : nil
    }

    /// Returns when writes must stop, or nil if only the lease limits them because no member can take over earlier.
    package func writeDeadline(for me: MemberName) -> Moment? {
        guard isEarlyTakeoverPossible else { return nil }
        // This member has or might have been replaced, so the promises no longer apply.
        guard list.isLed(by: me), case .since(let began) = takeoverRisk else { return Moment(nanoseconds: 0) }
        if requiredPromises <= 0 { return nil }
        if let revokedBefore, revokedBefore >= began { return quorumExpiry ?? began }
        // No standby can have sealed so soon after the first heartbeat.
        return max(began + Heartbeat.promiseDuration, quorumExpiry ?? began)
    }

    /// Returns when a takeover becomes possible, based on the full duration of the promises. A host that resumes from a
    /// freeze before this moment need not be fenced. Writes are still suspended at ``writeDeadline(for:)``, because
    /// `/sync` does not store the timeout, and a standby whose agent restarts with a lower setting forgets the rest of
    /// its promise.
    package func earliestTakeover(from me: MemberName) -> Moment? {
        let limit = writeDeadline(for: me)
        guard let limit, list.isLed(by: me), case .since = takeoverRisk else { return limit }
        return max(limit, lastMomentWithEnoughPromises(list.standbys.compactMap { fullPromises[$0.normalized] }) ?? limit)
    }

    package enum Step: Sendable, Hashable {
        case allowWrites
        /// Too few standbys have promised, so the list must be rewritten.
        case rewriteList
        /// Another member could be promoted from now on, so writes must be suspended.
        case suspend
    }

    package func step(at now: Moment, _ me: MemberName) -> Step {
        guard let end = writeDeadline(for: me) else { return .allowWrites }
        if now >= end - Heartbeat.suspensionMargin { return .suspend }
        return now >= end - listWriteReserve ? .rewriteList : .allowWrites
    }

    /// Returns the next time at which the result of ``step(at:_:)`` changes without a new event.
    package func nextStep(after now: Moment, _ me: MemberName) -> Moment? {
        guard let end = writeDeadline(for: me) else { return nil }
        return [end - listWriteReserve, end - Heartbeat.suspensionMargin].first { $0 > now }
    }

    /// The time reserved for the DCS to respond.
    private var listWriteReserve: Duration { list.silenceTimeout / 2 }

    /// Returns the candidates whose promises last long enough to be listed. An unlisted member needs a more recent
    /// promise than a listed one, so that a slow member does not flap with every heartbeat.
    package func eligibleStandbys(among candidates: [MemberName], at now: Moment) -> [MemberName] {
        candidates.filter { name in
            promiseExpiry(of: name).map { now < $0 - (list.hasStandby(name) ? listWriteReserve : listWriteReserve * 1.5) } ?? false
        }
    }
}
