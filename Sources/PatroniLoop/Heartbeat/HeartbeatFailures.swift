// Tracks the members that do not accept the leader's heartbeats.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

/// Reports a member only after its heartbeats have failed for as long as a promise lasts. Single failures are normal after a
/// change of leader.
final class HeartbeatFailures {
    private var failingSince: [MemberName: Moment] = [:]
    private var reportedAsFailing: Set<MemberName> = []

    /// The reported members, or nil if there are none.
    var persistentlyFailingMembers: [MemberName]? { reportedAsFailing.isEmpty ? nil : reportedAsFailing.sorted() }

    /// Returns true if the member is newly reported.
    func recordFailure(of name: MemberName, at now: Moment) -> Bool {
        let since = failingSince[name] ?? now
        failingSince[name] = since
        return now - since >= Heartbeat.noTakeoverPromiseDuration && reportedAsFailing.insert(name).inserted
    }

    /// Returns true if the member had been reported.
    func recordSuccess(of name: MemberName) -> Bool {
        failingSince[name] = nil
        return reportedAsFailing.remove(name) != nil
    }

    /// Removes the members that have left the cluster.
    func removeMembers(notIn members: [Member]) {
        for name in failingSince.keys where !members.contains(where: { $0.name == name }) {
            failingSince[name] = nil
            reportedAsFailing.remove(name)
        }
    }

    func removeAll() { (failingSince, reportedAsFailing) = ([:], []) }
}
