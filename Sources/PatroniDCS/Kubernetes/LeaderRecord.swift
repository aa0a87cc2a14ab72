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
        let hadHolder = last.map { $0.leader != nil || $0.acquireTime != nil } ?? false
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
