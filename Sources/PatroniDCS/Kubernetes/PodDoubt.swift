// Tracks pods that Kubernetes considers lost or terminating. Unlike a key with a session, a pod object outlives its
// agent. Performs no I/O.

import PatroniSupport

/// The reason why a pod might be dead.
enum PodDoubt: Sendable, Hashable {
    /// Its containers have terminated and will never be restarted.
    case ended
    /// The kubelet on its node is not responding. The agent might still be running.
    case lostNode
    /// The pod was deleted and must be gone by `end`, which is `grace` after the deletion.
    case deleted(grace: Duration, end: WallTime?)

    init?(_ pod: JSON) {
        let status = pod["status"]
        if ["Succeeded", "Failed"].contains(status?["phase"]?.string) {
            self = .ended
        } else if let time = pod["metadata"]?["deletionTimestamp"], time.string != nil {
            let grace = pod["metadata"]?["deletionGracePeriodSeconds"]?.int ?? 30
            self = .deleted(grace: .seconds(min(max(0, grace), 86400)), end: time.wallTime)
        } else if status?["reason"]?.string == "NodeLost" || status?["phase"]?.string == "Unknown"
            || Self.isUnready(status)
        {
            self = .lostNode
        } else {
            return nil
        }
    }

    /// Returns whether the node controller marked the pod as not ready because its kubelet is unresponsive. A kubelet
    /// reports a container-related reason, whereas the node controller does not.
    private static func isUnready(_ status: JSON?) -> Bool {
        guard let ready = status?["conditions"]?.array?.first(where: { $0["type"]?.string == "Ready" }) else {
            return false
        }
        return ready["status"]?.string == "False" && ["", "NodeNotReady"].contains(ready["reason"]?.string ?? "")
    }

    /// Returns whether the pod is dead, judging by a single read, which cannot show how long it has gone without
    /// updates.
    func isOver(at time: WallTime, ttl: Duration) -> Bool {
        switch self {
        case .ended: true
        case .lostNode: false
        case .deleted(_, let end): end.map { time - $0 > ttl } ?? false
        }
    }
}

/// Tracks when the agents of disrupted pods last wrote. Such an agent keeps writing heartbeats, and it remains a member
/// for as long as it does.
struct SilentPods: Sendable {
    private struct Sighting: Sendable, Hashable {
        var doubt: PodDoubt
        /// The annotation values that the agent last wrote.
        var words: [String?]
        var since: Moment
    }

    private var sightings: [String: Sighting] = [:]

    /// The annotation with which an agent shows that it is alive when nothing else has changed.
    static let sign = "confirmed"

    mutating func look(at pods: some Sequence<KubernetesObject>, at now: Moment) {
        var seen: [String: Sighting] = [:]
        for pod in pods {
            guard let doubt = pod.doubt else { continue }
            let words = [pod.annotations["status"], pod.annotations[Self.sign]]
            let last = sightings[pod.name]
            let since = last?.words == words && last?.doubt == doubt ? last?.since : nil
            seen[pod.name] = Sighting(doubt: doubt, words: words, since: since ?? now)
        }
        sightings = seen
    }

    /// Returns true once a member key attached to a session would have expired.
    func isGone(_ name: String, at now: Moment, ttl: Duration) -> Bool {
        guard let sighting = sightings[name] else { return false }
        return switch sighting.doubt {
        case .ended: true
        case .lostNode: now - sighting.since > ttl
        case .deleted(let grace, _): now - sighting.since > grace + ttl
        }
    }
}
