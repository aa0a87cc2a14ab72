// The members that do not accept the leader's heartbeats.

import PatroniClusterModel
import PatroniSupport

/// Reports a member only after its heartbeats have failed for as long as a promise lasts. Single failures are normal after a
/// change of leader.
struct HeartbeatFailures: Sendable {
    private var failingSince: [MemberName: Moment] = [:]
    private var reported: Set<MemberName> = []

    /// The reported members; nil if there are none.
    var names: [MemberName]? { reported.isEmpty ? nil : reported.sorted() }

    /// Returns true if the member is newly reported.
    mutating func recordFailure(of name: MemberName, at now: Moment) -> Bool {
        let since = failingSince[name] ?? now
        failingSince[name] = since
        return now - since >= Heartbeat.promise && reported.insert(name).inserted
    }

    /// Returns true if the member had been reported.
    mutating func recordSuccess(of name: MemberName) -> Bool {
        failingSince[name] = nil
        return reported.remove(name) != nil
    }

    /// Forgets members that have left the cluster.
    mutating func retain(_ members: [Member]) {
        for name in failingSince.keys where !members.contains(where: { $0.name == name }) {
            failingSince[name] = nil
            reported.remove(name)
        }
    }
}
