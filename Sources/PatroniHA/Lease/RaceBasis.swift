// What a race for the leader key was decided by, compared with the store's state right before the promotion.

import PatroniClusterModel

/// The winner of the leader key may have stood still since it read the store: others may have led meanwhile and stopped again.
///
/// A basis belongs to one win and the promotion that follows at once. When the winner leads as the cluster wants it to, as a
/// primary or as a standby leader, the race is over. A later promotion is decided by the state at that time, and positions
/// that the leader has reported meanwhile are its own.
package struct RaceBasis: Sendable, Hashable {
    /// Values in the store that only a leader changes.
    private struct Traces: Sendable, Hashable {
        var timeline: Timeline?
        var position: LSN?
    }

    /// Nil once it is certain that no other member has led since.
    private var traces: Traces?
    /// What `/sync` said when the votes were counted; nil once this member has written it itself.
    package private(set) var sync: SyncState?
    /// What `/sync` says since the key was won together with it.
    package private(set) var taken: SyncState?
    /// A later view of the store shows that this member holds the key.
    private var isConfirmed = false

    /// `cluster`: what the race is decided by.
    package init(_ cluster: Cluster?) {
        traces = Traces(timeline: cluster?.timeline, position: cluster?.status.position)
        sync = cluster?.sync
    }

    /// The store must be asked whether another member has led since.
    package var isDoubtful: Bool { traces != nil }

    /// What another leader has changed since; nil when none can have led.
    package func change(in cluster: Cluster) -> String? {
        func text(_ value: (some CustomStringConvertible)?) -> String { value.map { "\($0)" } ?? "unknown" }
        guard let traces else { return nil }
        if cluster.timeline != traces.timeline {
            return "the timeline was \(text(traces.timeline)) and is \(text(cluster.timeline))"
        }
        if cluster.status.position != traces.position {
            return "the position was \(text(traces.position)) and is \(text(cluster.status.position))"
        }
        return nil
    }

    /// No other member has led since, and none can while this member holds the key.
    package mutating func nobodyHasLed() { traces = nil }

    /// `/sync` was still the version that the votes were counted by. A new leader writes it before anything else, so none has
    /// led. `old`: `/sync` as the votes were counted by.
    package mutating func tookOver(_ state: SyncState, from old: SyncState) {
        (taken, traces, sync) = (state, nil, old)
    }

    /// `/sync` says from now on what this member has written.
    package mutating func syncIsOurs() { sync = nil }

    /// Takes in a later view of the store.
    package mutating func look(at cluster: Cluster, me: MemberName) {
        if cluster.leader?.name == me { isConfirmed = true }
    }

    /// Is the race over now that the winner leads? Not in the turn that won: its view is older than the win, and the cluster
    /// may want something else of its leader by now.
    package var canEnd: Bool { isConfirmed }
}
