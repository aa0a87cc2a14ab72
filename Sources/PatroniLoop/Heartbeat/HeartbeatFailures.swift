// Tracks the members that do not accept the leader's heartbeats.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

/// Reports a member as failing only after heartbeats to it have failed for `Heartbeat.noTakeoverPromiseDuration`. Single failures
/// are normal after a change of leader.
final class HeartbeatFailures {
    private var failingSince: [MemberName: Moment] = [:]
    private var reportedAsFailing: Set<MemberName> = []
    private var lastAcceptedAt: [MemberName: Moment] = [:]

    /// Returns the time since each member last accepted a heartbeat, keyed by normalized name.
    func heartbeatAges(at now: Moment) -> [String: Duration] {
        Dictionary(lastAcceptedAt.map { ($0.key.lowercasedApplicationName, now - $0.value) }, uniquingKeysWith: min)
    }

    /// The members whose heartbeats have failed for long enough to be reported, or nil if there are none.
    var persistentlyFailingMembers: [MemberName]? { reportedAsFailing.isEmpty ? nil : reportedAsFailing.sorted() }

    /// Records a failed heartbeat. Returns true once per outage, when the failures have lasted long enough to be
    /// reported.
    func recordFailure(of name: MemberName, at now: Moment) -> Bool {
        let since = failingSince[name] ?? now
        failingSince[name] = since
        return now - since >= Heartbeat.noTakeoverPromiseDuration && reportedAsFailing.insert(name).inserted
    }

    /// Records an accepted heartbeat. Returns true if the member had been reported as failing.
    func recordSuccess(of name: MemberName, at now: Moment) -> Bool {
        (failingSince[name], lastAcceptedAt[name]) = (nil, now)
        return reportedAsFailing.remove(name) != nil
    }

    /// Removes the members that have left the cluster.
    func removeMembers(notIn members: [Member]) {
        for name in failingSince.keys where !members.contains(where: { $0.name == name }) {
            (failingSince[name], lastAcceptedAt[name]) = (nil, nil)
            reportedAsFailing.remove(name)
        }
    }

    func removeAll() { (failingSince, reportedAsFailing, lastAcceptedAt) = ([:], [], [:]) }
}
