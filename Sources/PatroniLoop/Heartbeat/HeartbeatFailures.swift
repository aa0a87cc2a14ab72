// Tracks the members that do not accept the leader's heartbeats.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

/// Reports a member only after its heartbeats have failed for as long as a promise lasts. Single failures are normal after a
/// change of leader.
final class HeartbeatFailures {
    private var failingSince: [MemberName: Moment] = [:]
    private var reported: Set<MemberName> = []

    /// The reported members, or nil if there are none.
    var reportedMembers: [MemberName]? { reported.isEmpty ? nil : reported.sorted() }

    /// Returns true if the member is newly reported.
    func recordFailure(of name: MemberName, at now: Moment) -> Bool {
        let since = failingSince[name] ?? now
        failingSince[name] = since
        return now - since >= Heartbeat.promiseDuration && reported.insert(name).inserted
    }

    /// Returns true if the member had been reported.
    func recordSuccess(of name: MemberName) -> Bool {
        failingSince[name] = nil
        return reported.remove(name) != nil
    }

    /// Removes the members that have left the cluster.
    func retain(_ members: [Member]) {
        for name in failingSince.keys where !members.contains(where: { $0.name == name }) {
            failingSince[name] = nil
            reported.remove(name)
        }
    }

    func removeAll() { (failingSince, reported) = ([:], []) }
}
