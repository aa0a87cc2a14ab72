// The leader lock as stored in the leader object, and its expiry (DCS-149, DCS-162).

import PatroniSupport

/// The annotations of the leader lock. Every renewal changes `renewTime`.
struct LeaderRecord: Sendable, Hashable {
    var leader: String?
    var ttl: String?
    var renewTime: String?
    var acquireTime: String?
    var transitions: String?

    init(_ annotations: [String: String]) {
        leader = annotations["leader"].flatMap { $0.isEmpty ? nil : $0 }
        ttl = annotations["ttl"]
        renewTime = annotations["renewTime"]
        acquireTime = annotations["acquireTime"]
        transitions = annotations["transitions"]
    }

    /// Whether no member has ever held the lock in this object.
    var isUnused: Bool { leader == nil && acquireTime == nil }

    /// Returns the annotations that acquire or renew the leader lock for the member `name`. A change of leader
    /// increments the transition count. A renewal keeps the original acquisition time (DCS-163).
    static func lockAnnotations(
        holder name: String, replacing last: LeaderRecord?, ttl: Duration, at time: WallTime
    ) -> [KubernetesMetadataEntry] {
        let now = time.iso8601()
        let isSame = last?.leader == name
        // The count in a Lease is a 32-bit integer, so it restarts instead of overflowing.
        let count = last?.transitions.flatMap { Int32($0) }.flatMap { $0 < .max ? $0 : nil } ?? 0
        // The first holder of a lock does not count as a leader transition.
        let hadHolder = last?.isUnused == false
        return [
            KubernetesMetadataEntry("leader", name),
            KubernetesMetadataEntry("ttl", String(max(1, ttl.wholeSeconds))),
            KubernetesMetadataEntry("renewTime", now),
            KubernetesMetadataEntry("acquireTime", isSame ? last?.acquireTime ?? now : now),
            KubernetesMetadataEntry("transitions", String(hadHolder && !isSame ? count + 1 : count)),
        ]
    }
}

/// The most recent leader lock record, and the local time at which this member first saw it. The lock expires one TTL
/// after that local time, so clock differences between hosts do not matter.
struct ObservedLeader: Sendable, Hashable {
    private(set) var record = LeaderRecord([:])
    private(set) var firstObservedAt: Moment?

    mutating func observe(_ annotations: [String: String], at now: Moment) {
        let seen = LeaderRecord(annotations)
        if seen == record, firstObservedAt != nil { return }
        record = seen
        firstObservedAt = now
    }

    /// Returns the time at which the lock expires, or nil if it has no holder.
    func expiry(ttl fallback: Duration) -> Moment? {
        guard record.leader != nil, let firstObservedAt else { return nil }
        let seconds = record.ttl.flatMap { Int64($0) } ?? 0
        return firstObservedAt + (seconds > 0 && seconds < 1_000_000 ? .seconds(seconds) : fallback)
    }

    /// Returns the leader, or nil if there is none or the record has expired.
    func holder(at now: Moment, ttl: Duration) -> String? {
        guard let end = expiry(ttl: ttl), now <= end else { return nil }
        return record.leader
    }
}

/// The leader lock in its main object and, during a migration to a Lease, in the legacy object.
///
/// A leader that uses only one of the objects does not replace its predecessor's record in the other. That record is
/// unexpired after a takeover, and for one TTL after the observer has started.
struct ObservedLeaderLock: Sendable, Hashable {
    var main = ObservedLeader()
    var legacy = ObservedLeader()

    /// Returns the holders of the unexpired records, the latest renewal first. The order depends on the holders'
    /// clocks, so it must not determine whether the lock can be taken.
    func holders(at now: Moment, ttl: Duration) -> [String] {
        let isLegacyNewer = (legacy.record.renewTime ?? "") > (main.record.renewTime ?? "")
        return (isLegacyNewer ? [legacy, main] : [main, legacy]).compactMap { $0.holder(at: now, ttl: ttl) }
    }

    /// Returns the leader, or nil if the lock is free. `observer` is the leader only if every object that has ever been
    /// locked names it, because otherwise another member might have been the leader since.
    func holder(for observer: String, at now: Moment, ttl: Duration) -> String? {
        let holders = holders(at: now, ttl: ttl)
        if let other = holders.first(where: { $0 != observer }) { return other }
        let isUninterrupted = [main.record, legacy.record].allSatisfy { $0.leader == observer || $0.isUnused }
        return isUninterrupted ? holders.first : nil
    }

    /// Returns the time at which the last record expires, or nil if none has a holder.
    func expiry(ttl: Duration) -> Moment? { [main, legacy].compactMap { $0.expiry(ttl: ttl) }.max() }
}
