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
    private enum Exposure: Sendable, Hashable {
        /// The agent has just started, and has not read the list yet.
        case unknown
        case none
        /// An earlier agent of this member might have sent heartbeats at an unknown time.
        case inherited
        case since(Moment)
    }

    private var exposure = Exposure.unknown
    /// The list as last read or written.
    package private(set) var list: TakeoverList
    /// When the response to this member's last write arrived. A read that started earlier might not include the write.
    private var wroteAt = Moment(nanoseconds: 0)
    /// When the list was found missing although this member did not remove it. Only a new leader can have removed it.
    private var goneAt: Moment?
    /// The expiry of each promise, by normalized member name.
    private var promises: [String: Moment] = [:]
    /// The expiry of the same promises at their full duration, which for `/sync` is the standby's
    /// `sealed_failover_silence`.
    private var fullPromises: [String: Moment] = [:]
    /// Responses to heartbeats that were sent before this moment are ignored.
    private var revokedBefore: Moment?
    /// The deadline for the first promise, or nil if no heartbeats are being sent.
    private var firstAnswer: Moment?

    package init(_ key: TakeoverList.Key) { list = key == .sync ? TakeoverList(.none) : .noSuccessors }

    /// Whether another member could take over before the lease expires.
    package var isExposed: Bool {
        switch exposure {
        case .none, .unknown: false
        case .inherited, .since: true
        }
    }

    /// Whether another member has replaced a list that this member's heartbeats carried.
    package func isReplaced(_ me: MemberName) -> Bool {
        isExposed && list.leader != nil && !list.isLed(by: me)
    }

    // MARK: List updates

    /// Records a list that was read from the DCS. `requestedAt` is when the read started. `mayInherit` is true if an
    /// earlier agent of this member might have sent heartbeats.
    package mutating func look(
        at list: TakeoverList, asked: Moment, answered: Moment, by me: MemberName, isPrimary: Bool, mayInherit: Bool
    ) {
        guard asked >= wroteAt else { return }
        let isOurs = list.isLed(by: me)
        if exposure == .unknown { exposure = isOurs && mayInherit ? .inherited : .none }
        // The version that the heartbeats carried has been replaced permanently, and this server accepts no writes.
        if !isOurs, !isPrimary { exposure = .none }
        goneAt = list.leader == nil && isExposed ? goneAt ?? answered : nil
        self.list = list
    }

    /// Records that this member wrote the list, for any reason.
    package mutating func wrote(_ new: TakeoverList, _ outcome: WriteOutcome, answered now: Moment) {
        // If there was no response, the version that the heartbeats carried might still exist. Kubernetes also keeps
        // the version if the value is unchanged.
        guard case .written(let version) = outcome, version == nil || version != list.version else { return }
        list = new.with(version)
        (exposure, goneAt, wroteAt) = (.none, nil, now)
    }

    /// Records that this member held the leader lock. A successor takes the lock before it can remove the list, so
    /// holding the lock after the list disappeared proves that there was no takeover.
    package mutating func leaderKeyWasOurs(at asked: Moment) {
        if let goneAt, asked > goneAt { (exposure, self.goneAt) = (.none, nil) }
    }

    // MARK: Heartbeats

    /// Starts the timeout for the first response, so that it is detected if no member ever responds.
    mutating func awaitAnswers(from now: Moment) { firstAnswer = firstAnswer ?? now + Heartbeat.promise }

    /// Starts a round of heartbeats and returns the stamp that they carry. If it is nil, they only request promises.
    package mutating func carried(at now: Moment, by me: MemberName) -> KeyVersion? {
        awaitAnswers(from: now)
        guard list.isLed(by: me), let stamp = list.stamp else { return nil }
        if !isExposed {
            // Without promises, the allowance would expire immediately and force another write of the list.
            guard let end = promisedEnd, end > now else { return nil }
            exposure = .since(now)
        }
        return stamp
    }

    package mutating func promised(by name: MemberName, for span: Duration, sent: Moment) {
        guard sent >= revokedBefore ?? sent else { return }
        promises[name.folded] = max(promises[name.folded] ?? sent, sent + min(span, Heartbeat.promise))
        if list.key == .sync {
            fullPromises[name.folded] = max(fullPromises[name.folded] ?? sent, sent + span - span / 50)
        }
    }

    /// Records that a member rejected a heartbeat. If its promise has not expired by the local clock, that clock might
    /// have been stopped, as in a paused virtual machine. In that case all older promises are revoked, and the result
    /// is true.
    package mutating func refused(by name: MemberName, sent: Moment, at now: Moment) -> Bool {
        let sameRound = sent + Heartbeat.promise
        guard let last = promises[name.folded], last <= sameRound, let end = promise(of: name),
            now < max(end, fullPromises[name.folded] ?? end)
        else { return false }
        promises = promises.filter { $0.key != name.folded && $0.value >= sameRound }
        fullPromises = fullPromises.filter { [promises] in promises[$0.key] != nil }
        revokedBefore = max(sent, revokedBefore ?? sent)
        return true
    }

    /// Discards all promises, because this member is no longer the leader and sends no heartbeats.
    package mutating func rest() { (promises, fullPromises, firstAnswer) = ([:], [:], nil) }

    /// The time until which at least one member, synchronous or not, is known to be in contact. It is nil if no
    /// heartbeats are being sent.
    package var heardUntil: Moment? { firstAnswer.map { max($0, promises.values.max() ?? $0) } }

    package func isHeard(at now: Moment) -> Bool { heardUntil.map { now < $0 } ?? true }

    // MARK: Deadlines

    private var needed: Int { list.standbys.count - list.quorum }

    /// Returns the time until which a standby does not seal on this list. Clocks can drift by 2%, and the fixed margin
    /// covers that only for the two-second promises of `/sync`.
    private func promise(of name: MemberName) -> Moment? {
        guard let end = promises[name.folded] else { return nil }
        return list.key == .sync ? end : end - Heartbeat.promise + list.silence - list.silence / 50
    }

    /// When too few promises will remain, or nil if there never were enough.
    private var promisedEnd: Moment? { lastWithEnough(list.standbys.compactMap(promise)) }

    private func lastWithEnough(_ ends: [Moment]) -> Moment? {
        let kept = ends.sorted(by: >)
        return needed > 0 && kept.count >= needed ? kept[needed - 1] : nil
    }

    /// Returns when writes must stop, or nil if only the lease limits them because no member can take over earlier.
    package func end(of me: MemberName) -> Moment? {
        guard isExposed else { return nil }
        // This member has or might have been replaced, so the promises no longer apply.
        guard list.isLed(by: me), case .since(let began) = exposure else { return Moment(nanoseconds: 0) }
        if needed <= 0 { return nil }
        if let revokedBefore, revokedBefore >= began { return promisedEnd ?? began }
        // No standby can have sealed so soon after the first heartbeat.
        return max(began + Heartbeat.promise, promisedEnd ?? began)
    }

    /// Returns when a takeover becomes possible, based on the full duration of the promises. A host that resumes from a
    /// freeze before this moment need not be fenced. Writes are still suspended at ``writeDeadline(for:)``, because
    /// `/sync` does not store the timeout, and a standby whose agent restarts with a lower setting forgets the rest of
    /// its promise.
    package func earliestTakeover(from me: MemberName) -> Moment? {
        let limit = end(of: me)
        guard let limit, list.isLed(by: me), case .since = exposure else { return limit }
        return max(limit, lastWithEnough(list.standbys.compactMap { fullPromises[$0.folded] }) ?? limit)
    }

    package enum Step: Sendable, Hashable {
        case goOn
        /// Too few standbys have promised, so the list must be rewritten.
        case prove
        /// Another member could be promoted from now on, so writes must be suspended.
        case hold
    }

    package func step(at now: Moment, _ me: MemberName) -> Step {
        guard let end = end(of: me) else { return .goOn }
        if now >= end - Heartbeat.margin { return .hold }
        return now >= end - reserve ? .prove : .goOn
    }

    /// Returns the next time at which the result of ``step(at:_:)`` changes without a new event.
    package func nextStep(after now: Moment, _ me: MemberName) -> Moment? {
        guard let end = end(of: me) else { return nil }
        return [end - reserve, end - Heartbeat.margin].first { $0 > now }
    }

    /// The time reserved for the DCS to respond.
    private var reserve: Duration { list.silence / 2 }

    /// Returns the candidates whose promises last long enough to be listed. An unlisted member needs a more recent
    /// promise than a listed one, so that a slow member does not flap with every heartbeat.
    package func promising(among candidates: [MemberName], at now: Moment) -> [MemberName] {
        candidates.filter { name in
            promise(of: name).map { now < $0 - (list.hasStandby(name) ? reserve : reserve * 1.5) } ?? false
        }
    }
}
