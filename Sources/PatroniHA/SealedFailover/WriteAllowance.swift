// Until when a primary may accept writes, by its standbys' promises.

import PatroniClusterModel
import PatroniSupport

/// With sealed failover another member can lead long before the lease ends. For that q + 1 of the standbys in a ``TakeoverList``
/// must seal, and they seal only on a version that a heartbeat has carried. So the writes are safe
///
/// - as long as no heartbeat has carried the list's current version: until then only the lease's end allows a takeover;
/// - afterwards for as long as all but q of the standbys have promised not to seal.
///
/// After that the only way back is a new list in this member's own name: the store lets either this member or a successor
/// write it, never both.
///
/// Each span counts from before its request was sent; the other members count from its arrival, which is later.
package struct WriteAllowance: Sendable, Hashable {
    /// Since when standbys may have heard this member's heartbeats, and so may seal when they miss them.
    private enum Exposure: Sendable, Hashable {
        /// The agent has just started, and has not read the list yet.
        case unknown
        case none
        /// An earlier agent of this member may have sent heartbeats; when the last one went out is unknown.
        case inherited
        case since(Moment)
    }

    private var exposure = Exposure.unknown
    /// As it was last seen or written.
    package private(set) var list: TakeoverList
    /// When the answer to this member's last write came. A view requested earlier may be older than the write.
    private var wroteAt = Moment(nanoseconds: 0)
    /// Since when the list has been gone, though this member didn't remove it. Only a new leader can have removed it.
    private var goneAt: Moment?
    /// By the member's folded name.
    private var promises: [String: Moment] = [:]
    /// The same promises in their full length, which for `/sync` is the standby's `sealed_failover_silence`.
    private var fullPromises: [String: Moment] = [:]
    /// Responses to heartbeats that were sent before this moment no longer count.
    private var revokedBefore: Moment?
    /// Until when the first promise must have come. Nil: no heartbeats are sent.
    private var firstAnswer: Moment?

    package init(_ key: TakeoverList.Key) { list = key == .sync ? TakeoverList(.none) : .noSuccessors }

    /// Another member may take over before the lease ends.
    package var isExposed: Bool {
        switch exposure {
        case .none, .unknown: false
        case .inherited, .since: true
        }
    }

    /// Heartbeats went out on a list that another member has replaced by its own.
    package func isReplaced(_ me: MemberName) -> Bool {
        isExposed && list.leader != nil && !list.isLed(by: me)
    }

    // MARK: what is known of the list

    /// `asked`: when the read began. `mayInherit`: an earlier agent of this member may have sent heartbeats.
    package mutating func look(
        at list: TakeoverList, asked: Moment, answered: Moment, by me: MemberName, isPrimary: Bool, mayInherit: Bool
    ) {
        guard asked >= wroteAt else { return }
        let isOurs = list.isLed(by: me)
        if exposure == .unknown { exposure = isOurs && mayInherit ? .inherited : .none }
        // The version that the heartbeats carried has been replaced for good, and nothing writes here.
        if !isOurs, !isPrimary { exposure = .none }
        goneAt = list.leader == nil && isExposed ? goneAt ?? answered : nil
        self.list = list
    }

    /// This member has written the list, for whatever reason.
    package mutating func wrote(_ new: TakeoverList, _ outcome: WriteOutcome, answered now: Moment) {
        // Without an answer the version that the heartbeats carried may still be there. Kubernetes keeps it when nothing changes.
        guard case .written(let version) = outcome, version == nil || version != list.version else { return }
        list = new.with(version)
        (exposure, goneAt, wroteAt) = (.none, nil, now)
    }

    /// A successor takes the leader key before it can remove the list. So a key still held after that shows that none took over.
    package mutating func leaderKeyWasOurs(at asked: Moment) {
        if let goneAt, asked > goneAt { (exposure, self.goneAt) = (.none, nil) }
    }

    // MARK: heartbeats

    /// From the first heartbeat on a silence of all members counts.
    mutating func awaitAnswers(from now: Moment) { firstAnswer = firstAnswer ?? now + Heartbeat.promise }

    /// Called before a round of heartbeats: the stamp that they carry. Nil: they only ask for promises.
    package mutating func carried(at now: Moment, by me: MemberName) -> KeyVersion? {
        awaitAnswers(from: now)
        guard list.isLed(by: me), let stamp = list.stamp else { return nil }
        if !isExposed {
            // Without promises the allowance would end at once and force another write of the list.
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

    /// A member has rejected a heartbeat. If its promise has not expired yet by the local clock, that clock might have been
    /// stopped, as in a paused virtual machine. Then all older promises are revoked, and the result is true.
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

    /// This member no longer leads and sends no heartbeats.
    package mutating func rest() { (promises, fullPromises, firstAnswer) = ([:], [:], nil) }

    /// Until when at least one member certainly hears this one, synchronous or not. Nil: no heartbeats are sent.
    package var heardUntil: Moment? { firstAnswer.map { max($0, promises.values.max() ?? $0) } }

    package func isHeard(at now: Moment) -> Bool { heardUntil.map { now < $0 } ?? true }

    // MARK: until when

    private var needed: Int { list.standbys.count - list.quorum }

    /// Until when a standby won't seal on this list. Clocks may drift apart by two parts in a hundred, which the margin covers
    /// only for the two seconds of `/sync`.
    private func promise(of name: MemberName) -> Moment? {
        guard let end = promises[name.folded] else { return nil }
        return list.key == .sync ? end : end - Heartbeat.promise + list.silence - list.silence / 50
    }

    /// When too few standbys' promises will be left. Nil: there never were enough.
    private var promisedEnd: Moment? { lastWithEnough(list.standbys.compactMap(promise)) }

    private func lastWithEnough(_ ends: [Moment]) -> Moment? {
        let kept = ends.sorted(by: >)
        return needed > 0 && kept.count >= needed ? kept[needed - 1] : nil
    }

    /// Nil: the lease alone limits the writes, as no member can take over before it ends.
    package func end(of me: MemberName) -> Moment? {
        guard isExposed else { return nil }
        // This member has been replaced, or may have been: promises no longer count.
        guard list.isLed(by: me), case .since(let began) = exposure else { return Moment(nanoseconds: 0) }
        if needed <= 0 { return nil }
        if let revokedBefore, revokedBefore >= began { return promisedEnd ?? began }
        // No standby can have sealed so soon after the first heartbeat.
        return max(began + Heartbeat.promise, promisedEnd ?? began)
    }

    /// When a takeover becomes possible by the full length of the promises. A host that was frozen until before this moment
    /// need not be fenced. Writes are still suspended by ``end(of:)``, because `/sync` does not record the silence: a standby
    /// whose agent restarts with a lower setting forgets the rest of its promise.
    package func earliestTakeover(from me: MemberName) -> Moment? {
        let limit = end(of: me)
        guard let limit, list.isLed(by: me), case .since = exposure else { return limit }
        return max(limit, lastWithEnough(list.standbys.compactMap { fullPromises[$0.folded] }) ?? limit)
    }

    package enum Step: Sendable, Hashable {
        case goOn
        /// Too few standbys have promised: write the list anew.
        case prove
        /// Another member may lead from here on: accept no writes.
        case hold
    }

    package func step(at now: Moment, _ me: MemberName) -> Step {
        guard let end = end(of: me) else { return .goOn }
        if now >= end - Heartbeat.margin { return .hold }
        return now >= end - reserve ? .prove : .goOn
    }

    /// When the answer of ``step(at:_:)`` changes by itself.
    package func nextStep(after now: Moment, _ me: MemberName) -> Moment? {
        guard let end = end(of: me) else { return nil }
        return [end - reserve, end - Heartbeat.margin].first { $0 > now }
    }

    /// Time enough for the store to answer.
    private var reserve: Duration { list.silence / 2 }

    /// The candidates whose promises are good enough for the list. One that isn't on it needs a fresher promise than one that is,
    /// so that a slow member doesn't come and go with every heartbeat.
    package func promising(among candidates: [MemberName], at now: Moment) -> [MemberName] {
        candidates.filter { name in
            promise(of: name).map { now < $0 - (list.hasStandby(name) ? reserve : reserve * 1.5) } ?? false
        }
    }
}
