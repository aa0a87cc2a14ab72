// The part of `/sync` that lets the other members elect a leader if a new leader fails before it has a standby.

import PatroniSupport

/// The members that together still have every acknowledged commit while `/sync` lists only the new leader. That holds until
/// the new leader is promoted, and afterwards for as long as its commits wait for one of ``standbys``.
///
/// Patroni and version 1.0.0 ignore the field, and so elect nobody.
package struct SyncFallback: Sendable, Hashable, Codable {
    /// A member that had every acknowledged commit before the promotion. If the new leader succeeds itself, it is a standby.
    package var formerLeader: MemberName
    package var quorum: Int
    /// The other voters, without the new leader.
    package var standbys: [MemberName]
    /// On Kubernetes, the field can outlast a write by a member that ignores it. It applies only to this leader.
    var newLeader: MemberName

    private enum CodingKeys: String, CodingKey { case formerLeader, quorum, standbys, newLeader }

    /// Returns nil unless `newLeader` is a standby in `old`.
    package init?(replacing old: SyncState, with newLeader: MemberName) {
        guard let leader = old.leader, old.hasStandby(newLeader) else { return nil }
        (formerLeader, quorum, self.newLeader) = (leader, old.quorum, newLeader)
        standbys = old.standbys.filter { !$0.matches(newLeader) }.sorted()
    }

    /// Creates a fallback for a new leader whose commits any one of `confirming` can confirm, so that all members must vote.
    package init(formerLeader: MemberName, newLeader: MemberName, confirming: [MemberName]) {
        (self.formerLeader, self.newLeader) = (formerLeader, newLeader)
        standbys = confirming.filter { !$0.matches(formerLeader) }.sorted()
        quorum = standbys.count
    }

    /// The value is stored as a string, because a Kubernetes annotation is one.
    init?(stored text: String) {
        guard let json = try? JSON.parse(text), let former = json["from"]?.string, let new = json["to"]?.string,
            let quorum = json["quorum"]?.int.flatMap({ Int32(exactly: $0) }), quorum >= 0,
            let names = json["standbys"]?.array
        else { return nil }
        (formerLeader, newLeader, self.quorum) = (MemberName(former), MemberName(new), Int(quorum))
        standbys = names.compactMap(\.string).map { MemberName($0) }
    }

    package var storedText: String {
        let object: JSONObject = [
            "from": .string(formerLeader.text), "to": .string(newLeader.text), "quorum": .int(Int64(quorum)),
            "standbys": .array(standbys.map { .string($0.text) }),
        ]
        return object.text()
    }
}

extension SyncState {
    /// The key by which the members vote. The former leader takes the place of the new one among the standbys.
    package var includingFallback: SyncState {
        guard let fallback, standbys.isEmpty else { return self }
        var state = self
        (state.quorum, state.standbys) = (fallback.quorum, fallback.standbys + [fallback.formerLeader])
        return state
    }
}
