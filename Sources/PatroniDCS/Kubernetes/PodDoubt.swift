// Pods that Kubernetes itself has given up: their objects outlive their agents, as a key with a session does not. Pure.

import PatroniSupport

/// Why a pod may not be alive.
enum PodDoubt: Sendable, Hashable {
    /// Its containers have ended, and those of a pod never start again.
    case ended
    /// The kubelet of its node is silent. The agent may be alive all the same.
    case lostNode
    /// It was deleted, and has to be gone by `end`, which is `grace` after the deletion.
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

    /// A kubelet names a container's reason when a pod is not ready. The node controller, which marks the pods of a silent
    /// kubelet, doesn't.
    private static func isUnready(_ status: JSON?) -> Bool {
        guard let ready = status?["conditions"]?.array?.first(where: { $0["type"]?.string == "Ready" }) else {
            return false
        }
        return ready["status"]?.string == "False" && ["", "NodeNotReady"].contains(ready["reason"]?.string ?? "")
    }

    /// For a single look, which can't tell for how long a pod has been silent.
    func isOver(at time: WallTime, ttl: Duration) -> Bool {
        switch self {
        case .ended: true
        case .lostNode: false
        case .deleted(_, let end): end.map { time - $0 > ttl } ?? false
        }
    }
}

/// Since when the agents of pods in doubt have been silent. An agent whose pod is in doubt goes on writing, and is a member
/// for as long as it does.
struct SilentPods: Sendable {
    private struct Sighting: Sendable, Hashable {
        var doubt: PodDoubt
        /// What its agent has written last.
        var words: [String?]
        var since: Moment
    }

    private var sightings: [String: Sighting] = [:]

    /// The annotation by which an agent shows that it is alive though nothing has changed.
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

    /// True once a member's key with a session would have expired.
    func isGone(_ name: String, at now: Moment, ttl: Duration) -> Bool {
        guard let sighting = sightings[name] else { return false }
        return switch sighting.doubt {
        case .ended: true
        case .lostNode: now - sighting.since > ttl
        case .deleted(let grace, _): now - sighting.since > grace + ttl
        }
    }
}
