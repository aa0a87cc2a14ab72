// Tracks pods that Kubernetes considers lost or terminating. This is necessary because a pod object outlives its agent,
// unlike a DCS key that is attached to a session. Performs no I/O.

import PatroniSupport

/// The reason why a pod might be dead.
enum PodDisruption: Sendable, Hashable {
    /// Its containers have terminated and will never be restarted.
    case terminated
    /// The kubelet on its node is not responding. The agent might still be running.
    case lostNode
    /// The pod is being deleted. `grace` is its termination grace period, and `end` is the time at which that period
    /// ends.
    case deleted(grace: Duration, end: WallTime?)

    init?(_ pod: JSON) {
        let status = pod["status"]
        if ["Succeeded", "Failed"].contains(status?["phase"]?.string) {
            self = .terminated
        } else if let time = pod["metadata"]?["deletionTimestamp"], time.string != nil {
            let grace = pod["metadata"]?["deletionGracePeriodSeconds"]?.int ?? 30
            self = .deleted(grace: .seconds(min(max(0, grace), 86400)), end: time.wallTime)
        } else if Self.isNodeUnready(status) {
            self = .lostNode
        } else {
            return nil
        }
    }

    /// Returns whether the node controller marked the pod as not ready because its kubelet is unresponsive. The
    /// condition's `reason` shows this: only a kubelet sets a container-related reason.
    static func isNodeUnready(_ status: JSON?) -> Bool {
        if status?["reason"]?.string == "NodeLost" || status?["phase"]?.string == "Unknown" { return true }
        guard let ready = status?["conditions"]?.array?.first(where: { $0["type"]?.string == "Ready" }) else {
            return false
        }
        return ready["status"]?.string == "False" && ["", "NodeNotReady"].contains(ready["reason"]?.string ?? "")
    }

    /// Returns whether the pod's state alone proves that it is dead. Used by clients that read the pod only once and
    /// therefore cannot track its heartbeats.
    func isDead(at time: WallTime, ttl: Duration) -> Bool {
        switch self {
        case .terminated: true
        case .lostNode: false
        case .deleted(_, let end): end.map { time - $0 > ttl } ?? false
        }
    }
}

/// Tracks when each lost or terminating pod was last updated by its agent. Such a pod remains a cluster member for as
/// long as its agent keeps writing heartbeats.
struct PodLivenessTracker: Sendable {
    private struct LastUpdate: Sendable, Hashable {
        var disruption: PodDisruption
        /// The annotation values that the agent last wrote.
        var annotationValues: [String?]
        var unchangedSince: Moment
    }

    private var lastUpdates: [String: LastUpdate] = [:]

    /// The name of the pod annotation that holds the agent's heartbeat timestamp.
    static let heartbeatAnnotation = "confirmed"

    mutating func observe(_ pods: some Sequence<KubernetesObject>, at now: Moment) {
        var seen: [String: LastUpdate] = [:]
        for pod in pods {
            guard var doubt = pod.disruption else { continue }
            // The eviction from a lost node must not make an expired member reappear.
            if case .deleted = doubt, pod.isNodeUnready { doubt = .lostNode }
            let words = [pod.annotations["status"], pod.annotations[Self.heartbeatAnnotation]]
            let last = lastUpdates[pod.name]
            let since = last?.annotationValues == words && last?.disruption == doubt ? last?.unchangedSince : nil
            seen[pod.name] = LastUpdate(disruption: doubt, annotationValues: words, unchangedSince: since ?? now)
        }
        lastUpdates = seen
    }

    /// Returns whether a lost or terminating pod has gone without updates for too long to count as a member. The
    /// timeout corresponds to the expiry of a member key in other DCS types.
    func hasExpired(_ name: String, at now: Moment, ttl: Duration) -> Bool {
        guard let sighting = lastUpdates[name] else { return false }
        return switch sighting.disruption {
        case .terminated: true
        case .lostNode: now - sighting.unchangedSince > ttl
        case .deleted(let grace, _): now - sighting.unchangedSince > grace + ttl
        }
    }
}
