// The `failsafe` key: the members that must agree before a primary can keep running without the DCS (HA-212).

import PatroniSupport

/// This member's view of the `failsafe` key, which maps member names to REST API addresses.
///
/// Only members in the map can join the leader race (HA-092), and a primary that continues without the DCS needs the
/// consent of all of them (HA-213). The primary must therefore contact every member that the DCS *might* list,
/// including members from a write whose outcome is unknown.
package struct FailsafeMap: Sendable, Hashable {
    /// The last value that was read from the DCS or successfully written to it.
    package private(set) var confirmedMembers: [MemberName: String] = [:]
    /// The values of writes whose outcome is unknown.
    private var unconfirmedWrites: [[MemberName: String]] = []
    /// When the member key of each member was last seen in the DCS.
    private var lastSeen: [MemberName: Moment] = [:]

    package init(confirmedMembers: [MemberName: String] = [:]) { self.confirmedMembers = confirmedMembers }

    /// Encodes a map as the value of the key.
    package static func json(_ map: [MemberName: String]) -> JSONObject {
        JSONObject(map.sorted { $0.key < $1.key }.map { ($0.key.text, .string($0.value)) })
    }

    /// Records the value that was read from the DCS. A missing map is equivalent to an empty one (DCS-201).
    package mutating func recordRead(_ map: [MemberName: String]?) {
        confirmedMembers = map ?? [:]
        unconfirmedWrites.removeAll { $0 == confirmedMembers }
    }

    package mutating func recordWrite(_ map: [MemberName: String], _ outcome: WriteOutcome) {
        switch outcome {
        case .written:
            confirmedMembers = map
            unconfirmedWrites = []
        case .unknown: if !unconfirmedWrites.contains(map) { unconfirmedWrites.append(map) }
        case .conflict: break
        }
    }

    /// Returns the members that must consent before the member `me` can stay primary during a DCS outage. Returns nil
    /// if `me` is not confirmed to be in the `failsafe` key, which rules out failsafe mode.
    package func peersThatMustConsent(for me: MemberName) -> [MemberName: String]? {
        guard confirmedMembers[me] != nil else { return nil }
        var all = confirmedMembers
        for map in unconfirmedWrites { all.merge(map) { $1 } }
        all[me] = nil
        return all
    }

    /// Returns the `failsafe` map for the leader to publish. The map lists all members, including the leader. A member
    /// stays listed for one `ttl` after its member key disappears, because all member keys are briefly missing after a
    /// DCS outage. That does not apply to a member that was removed from the cluster. An unlisted member cannot consent to
    /// failsafe mode or be promoted.
    package mutating func mapToPublish(
        members: [Member], me: MemberName, apiURL: String, at now: Moment, ttl: Duration,
        isExpected: (MemberName) -> Bool = { _ in true }
    ) -> [MemberName: String] {
        var map = [me: apiURL]
        for member in members where member.name != me {
            guard let url = member.apiURL else { continue }
            map[member.name] = url
            lastSeen[member.name] = now
        }
        for (name, url) in confirmedMembers where map[name] == nil {
            let last = lastSeen[name] ?? now
            lastSeen[name] = last
            if now - last < ttl, isExpected(name) { map[name] = url } else { lastSeen[name] = nil }
        }
        return map
    }
}
