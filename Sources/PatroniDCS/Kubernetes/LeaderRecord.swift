// The lock as it is stored in the leader object, and for how long it is valid (DCS-149, DCS-162). Pure values.

import PatroniSupport

/// The lock's annotations, as they are written. Every renewal changes `renewTime`.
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

    /// What `name` writes to take or keep the lock: the count goes up when it changes hands, the time of acquisition
    /// stays when it does not (DCS-163).
    static func claim(
        by name: String, over last: LeaderRecord?, ttl: Duration, at time: WallTime
    ) -> [KubernetesEntry] {
        let now = time.iso8601()
        let isSame = last?.leader == name
        // A Lease counts in 32 bits; a count that can't go up starts again.
        let count = last?.transitions.flatMap { Int32($0) }.flatMap { $0 < .max ? $0 : nil } ?? 0
        // The count begins at zero for a record that never had a holder.
        let hadHolder = last.map { $0.leader != nil || $0.acquireTime != nil } ?? false
        return [
            KubernetesEntry("leader", name),
            KubernetesEntry("ttl", String(max(1, ttl.wholeSeconds))),
            KubernetesEntry("renewTime", now),
            KubernetesEntry("acquireTime", isSame ? last?.acquireTime ?? now : now),
            KubernetesEntry("transitions", String(hadHolder && !isSame ? count + 1 : count)),
        ]
    }
}

/// The record as we saw it, and since when. It is valid for its ttl from the moment when we first saw it in this form: the
/// clocks of other machines don't count.
struct ObservedLeader: Sendable, Hashable {
    private(set) var record = LeaderRecord([:])
    private(set) var since: Moment?

    mutating func observe(_ annotations: [String: String], at now: Moment) {
        let seen = LeaderRecord(annotations)
        if seen == record, since != nil { return }
        record = seen
        since = now
    }

    /// The last moment at which the holder may lead; nil when there is no holder.
    func end(ttl fallback: Duration) -> Moment? {
        guard record.leader != nil, let since else { return nil }
        let seconds = record.ttl.flatMap { Int64($0) } ?? 0
        return since + (seconds > 0 && seconds < 1_000_000 ? .seconds(seconds) : fallback)
    }

    /// The leader; nil when there is none or the record has expired.
    func holder(at now: Moment, ttl: Duration) -> String? {
        guard let end = end(ttl: ttl), now <= end else { return nil }
        return record.leader
    }
}
