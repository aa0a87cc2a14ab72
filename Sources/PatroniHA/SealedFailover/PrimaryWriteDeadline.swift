// Computes how long a primary can accept writes when sealed failover is enabled. Each heartbeat response from a standby
// promises not to take over for some time, and these promises determine the limit.

import PatroniClusterModel
import PatroniSupport

/// Tracks how long this primary can accept writes before a sealed failover could promote another member. Such a
/// failover can happen long before the lease expires. It requires `quorum + 1` of the standbys in a ``TakeoverList`` to
/// seal (stop receiving WAL), and they seal only on a list version that a heartbeat has carried.
///
/// Writes are therefore safe until a heartbeat carries the list's current version. Afterwards they are safe as long as
/// all but `quorum` of the standbys have promised, in their heartbeat responses, not to seal.
///
/// When the promises run out, this member must write a new list in its own name. The DCS accepts that write from either
/// this member or a successor, but never from both. If the DCS is full, this member withdraws the version instead: a standby
/// seals only on the version in its last heartbeat.
///
/// This member measures each promise from just before it sent the heartbeat. The standby measures from the heartbeat's
/// arrival, which is later.
package struct PrimaryWriteDeadline: Sendable, Hashable {
    /// Whether the standbys could start a sealed failover if the heartbeats stop. They can do so once a heartbeat has
    /// announced the current takeover list.
    private enum TakeoverRisk: Sendable, Hashable {
        /// The agent has just started, and has not read the takeover list from the DCS yet.
        case unknown
        case none
        /// The previous agent process of this member might have sent heartbeats at an unknown time.
        case possibleFromPreviousAgent
        /// The heartbeats that were sent after `withdrawnAt` have no version.
        case possibleSince(Moment, withdrawnAt: Moment? = nil)
    }

    private struct Promise: Sendable, Hashable {
        /// When the last heartbeat to which the standby has responded was sent.
        var renewedAt: Moment
        /// When the durations in the standby's responses end. It applies only to `/sync`, which does not store the silence.
        var statedEnd: Moment
    }

    private var takeoverRisk = TakeoverRisk.unknown
    /// The takeover list as last read from the DCS or written to it.
    package private(set) var takeoverList: TakeoverList
    /// When the response to this member's last write of the takeover list arrived. A DCS read that started earlier
    /// might not include that write.
    private var lastListWriteConfirmedAt = Moment(nanoseconds: 0)
    /// When this member noticed that the takeover list had been deleted from the DCS by someone else. Only a new leader
    /// can have deleted it.
    private var listMissingSince: Moment?
    /// The promises not to take over, by normalized member name.
    private var promises: [String: Promise] = [:]
    /// Responses to heartbeats that were sent before this moment are ignored.
    private var promisesRevokedBefore: Moment?

    package init(_ key: TakeoverList.DCSKey) { takeoverList = key == .sync ? TakeoverList(.none) : .noSuccessors }

    /// Whether another member could take over before the lease expires.
    package var isEarlyTakeoverPossible: Bool {
        switch takeoverRisk {
        case .none, .unknown: false
        case .possibleFromPreviousAgent, .possibleSince: true
        }
    }

    /// Whether the takeover list now names another member as the leader, after this member had enabled sealed failover
    /// through its heartbeats.
    package func isReplacedAsLeader(_ me: MemberName) -> Bool {
        isEarlyTakeoverPossible && takeoverList.leader != nil && !takeoverList.isLed(by: me)
    }

    // MARK: List updates

    /// Records a takeover list that was read from the DCS. `requestedAt` is when the read started. `mayInherit` is true
    /// if the previous agent process of this member might have sent heartbeats.
    package mutating func observe(
        _ list: TakeoverList, requestedAt: Moment, receivedAt: Moment, by me: MemberName, isPrimary: Bool,
        mayInherit: Bool
    ) {
        guard requestedAt >= lastListWriteConfirmedAt else { return }
        let isOurs = list.isLed(by: me)
        if takeoverRisk == .unknown { takeoverRisk = isOurs && mayInherit ? .possibleFromPreviousAgent : .none }
        // Clear the takeover risk if the list names another leader and this server is not a primary. This server
        // accepts no writes, and the list version announced in its heartbeats can never return.
        if !isOurs, !isPrimary { takeoverRisk = .none }
        listMissingSince = list.leader == nil && isEarlyTakeoverPossible ? listMissingSince ?? receivedAt : nil
        self.takeoverList = list
    }

    /// Records that this member wrote the takeover list to the DCS, for any reason.
    package mutating func recordListWrite(_ new: TakeoverList, _ outcome: WriteOutcome, receivedAt now: Moment) {
        // Ignore the write unless it is confirmed to have changed the key's version. After an unanswered write, the old
        // version might still be current. On Kubernetes, writing an unchanged value also keeps the old version.
        guard case .written(let version) = outcome, version == nil || version != takeoverList.version else { return }
        takeoverList = new.withVersion(version)
        (takeoverRisk, listMissingSince, lastListWriteConfirmedAt) = (.none, nil, now)
    }

    /// Records that this member held the leader lock at `requestedAt`. If the takeover list was already missing at that
    /// time, no takeover has happened, because a successor takes the lock before it removes the list.
    package mutating func recordLockHeld(at requestedAt: Moment) {
        if let listMissingSince, requestedAt > listMissingSince { (takeoverRisk, self.listMissingSince) = (.none, nil) }
    }

    /// Leaves the version out of the heartbeats until the list has been rewritten. Call it while the DCS is full, so that
    /// a standby that fails later requires no write.
    package mutating func withdrawVersion(at now: Moment) {
        if case .possibleSince(let began, nil) = takeoverRisk { takeoverRisk = .possibleSince(began, withdrawnAt: now) }
    }

    private var isVersionWithdrawn: Bool { if case .possibleSince(_, .some) = takeoverRisk { true } else { false } }

    // MARK: Heartbeats

    /// Starts a round of heartbeats and returns the takeover list version to send in them. If the result is nil, the
    /// heartbeats do not enable a sealed failover and only collect the standbys' promises not to take over.
    package mutating func beginHeartbeatRound(at now: Moment, by me: MemberName) -> KeyVersion? {
        guard takeoverList.isLed(by: me), !isVersionWithdrawn, let listVersion = takeoverList.versionQualifiedByKey
        else { return nil }
        if !isEarlyTakeoverPossible {
            // Do not send the list version until enough standbys have recently promised not to take over. Otherwise
            // another write of the list would be due immediately.
            guard let end = requiredPromisesExpireAt, end - timeReservedForListRewrite > now else { return nil }
            takeoverRisk = .possibleSince(now)
        }
        return listVersion
    }

    package mutating func recordNoTakeoverPromise(by name: MemberName, for span: Duration, heartbeatSentAt sent: Moment)
    {
        guard sent >= promisesRevokedBefore ?? sent else { return }
        let end = sent + max(min(span, Heartbeat.noTakeoverPromiseDuration), Self.allowingForDrift(span))
        let last = promises[name.lowercasedApplicationName]
        promises[name.lowercasedApplicationName] = Promise(
            renewedAt: max(last?.renewedAt ?? sent, sent), statedEnd: max(last?.statedEnd ?? end, end))
    }

    /// Returns how much longer this member relies on the standby's promise.
    package func remainingPromise(of name: MemberName, at now: Moment) -> Duration {
        promiseExpiry(of: name).map { max($0 - now, .zero) } ?? .zero
    }

    /// Records that a member rejected a heartbeat. If the local clock still shows that member's no-takeover promise as
    /// valid, the clock might have been stopped, as in a paused virtual machine. In that case, the method revokes all
    /// older promises and returns true.
    package mutating func recordHeartbeatRefusal(by name: MemberName, heartbeatSentAt sent: Moment, at now: Moment)
        -> Bool
    {
        guard let last = promises[name.lowercasedApplicationName], last.renewedAt <= sent,
            remainingPromise(of: name, at: now) > .zero
        else { return false }
        promises = promises.filter { $0.key != name.lowercasedApplicationName && $0.value.renewedAt >= sent }
        promisesRevokedBefore = max(sent, promisesRevokedBefore ?? sent)
        return true
    }

    /// Discards the standbys' promises not to take over. Call this when this member stops sending heartbeats because it
    /// is no longer the leader.
    package mutating func stopHeartbeats() { promises = [:] }

    // MARK: Deadlines

    private var requiredPromiseCount: Int { takeoverList.standbys.count - takeoverList.quorum }

    /// The clocks of two hosts can run at different rates.
    private static func allowingForDrift(_ span: Duration) -> Duration { span - span / 50 }

    private func promiseExpiry(of name: MemberName) -> Moment? {
        guard let promise = promises[name.lowercasedApplicationName] else { return nil }
        return takeoverList.key == .sync
            ? promise.statedEnd : promise.renewedAt + Self.allowingForDrift(takeoverList.heartbeatSilenceTimeout)
    }

    /// The time at which too few standbys will still have a valid promise not to take over. The value is nil if there
    /// have never been enough promises.
    private var requiredPromisesExpireAt: Moment? {
        let ends = takeoverList.standbys.compactMap(promiseExpiry).sorted(by: >)
        return requiredPromiseCount > 0 && ends.count >= requiredPromiseCount ? ends[requiredPromiseCount - 1] : nil
    }

    /// Returns when the primary must stop accepting writes. Returns nil if no member can take over before the lease
    /// expires.
    package func writeDeadline(for me: MemberName) -> Moment? {
        guard isEarlyTakeoverPossible else { return nil }
        // Stop writes at once if this member has been or might have been replaced, because the standbys' promises then
        // no longer apply.
        guard takeoverList.isLed(by: me), case .possibleSince(let began, let withdrawnAt) = takeoverRisk else {
            return Moment(nanoseconds: 0)
        }
        let unableToSeal = takeoverList.standbys.compactMap { promises[$0.lowercasedApplicationName] }
            .count { promise in withdrawnAt.map { promise.renewedAt > $0 } ?? false }
        if requiredPromiseCount <= unableToSeal { return nil }
        if let promisesRevokedBefore, promisesRevokedBefore >= began { return requiredPromisesExpireAt ?? began }
        // The deadline is at least one promise duration after the first heartbeat, because no standby can take over
        // sooner.
        return max(began + Heartbeat.noTakeoverPromiseDuration, requiredPromisesExpireAt ?? began)
    }

    package enum Step: Sendable, Hashable {
        case allowWrites
        /// Too few standbys have promised not to take over, so the leader must write a new version of the takeover
        /// list.
        case rewriteTakeoverList
        /// Another member could be promoted from now on, so writes must be suspended.
        case suspendWrites
    }

    package func requiredStep(at now: Moment, me: MemberName) -> Step {
        guard let end = writeDeadline(for: me) else { return isVersionWithdrawn ? .rewriteTakeoverList : .allowWrites }
        if now >= end - Heartbeat.suspensionMargin { return .suspendWrites }
        return now >= end - timeReservedForListRewrite ? .rewriteTakeoverList : .allowWrites
    }

    /// Returns the next time at which the result of ``requiredStep(at:me:)`` changes without a new event.
    package func nextStepChangeTime(after now: Moment, me: MemberName) -> Moment? {
        guard let end = writeDeadline(for: me) else { return nil }
        return [end - timeReservedForListRewrite, end - Heartbeat.suspensionMargin].first { $0 > now }
    }

    /// The time before the write deadline that is reserved for rewriting the takeover list in the DCS: half of a promise.
    private var timeReservedForListRewrite: Duration {
        let stated = takeoverList.standbys.compactMap { promises[$0.lowercasedApplicationName] }
            .map { $0.statedEnd - $0.renewedAt }.min()
        return (takeoverList.key == .sync ? stated : nil).map { $0 / 2 } ?? takeoverList.heartbeatSilenceTimeout / 2
    }

    /// Returns the candidates that qualify for the takeover list, because their promise not to take over has enough
    /// time left. Joining the list requires more remaining time than staying on it, so that a slow member is not added
    /// and removed with every heartbeat.
    package func standbysEligibleForTakeoverList(among candidates: [MemberName], at now: Moment) -> [MemberName] {
        candidates.filter { name in
            promiseExpiry(of: name).map {
                now < $0
                    - (takeoverList.hasStandby(name) ? timeReservedForListRewrite : timeReservedForListRewrite * 1.5)
            } ?? false
        }
    }
}
