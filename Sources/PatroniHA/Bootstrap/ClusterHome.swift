// Does the cluster of this data live elsewhere? Asked before a member creates a cluster, or leads one that seems empty.

import PatroniClusterModel
import PatroniSupport

/// A place other than the configured one in which the cluster may have its keys.
package struct OtherPlace: Sendable, Hashable {
    /// How this place differs from the configured one.
    package enum Kind: Sendable, Hashable {
        /// The same store, without the Citus group that the configuration names now.
        case withoutGroup
        /// The same store, in a Citus group, while the configuration names none.
        case group(Int)
        /// Kubernetes, with the other value of `kubernetes.use_endpoints`.
        case otherObjects
        /// Another section of the configuration.
        case store(String, inUse: String)
    }

    package enum Finding: Sendable, Hashable {
        case cluster(Cluster)
        /// The place gave no answer; the cluster may be there or not.
        case silent(StoreFailure)
    }

    package var kind: Kind
    /// The place's name in messages.
    package var name: String
    package var finding: Finding

    package init(_ kind: Kind, _ name: String, _ finding: Finding) {
        self.kind = kind
        self.name = name
        self.finding = finding
    }
}

/// Where the cluster is that this member's data belong to. Members that use different leader keys would each have a primary.
package enum ClusterHome: Sendable, Hashable {
    /// No other place holds the cluster.
    case here
    /// The keys are still in another place, and an operator moves the cluster here in maintenance mode.
    case moved(from: OtherPlace)
    case elsewhere(OtherPlace)
    /// A place could not be asked.
    case unknown(OtherPlace, StoreFailure)

    /// A cluster that has an identity or a leader needs no check.
    package static func isInQuestion(_ cluster: Cluster) -> Bool {
        cluster.initialize == .absent && cluster.isUnlocked
    }

    /// `places`: all others, with their answers. Maintenance mode promotes no member, so an operator can move a cluster in it.
    /// The cluster still lives in a place that other members use.
    package static func find(_ directory: DataDirectory, _ places: [OtherPlace], me: MemberName) -> ClusterHome {
        var home = ClusterHome.here
        for place in places {
            switch place.finding {
            case .silent(let failure): if home == .here { home = .unknown(place, failure) }
            case .cluster(let cluster):
                guard isOfOurs(cluster, directory) else { continue }
                let isPaused = cluster.configuration?.values["pause"].flatMap(Tags.truth) ?? false
                let isLeft = cluster.members.allSatisfy { $0.name == me } && [nil, me].contains(cluster.leader?.name)
                if !isPaused || !isLeft { return .elsewhere(place) }
                home = .moved(from: place)
            }
        }
        return home
    }

    /// Data name their cluster by the system identifier. A member without data would create a second cluster of the same name.
    private static func isOfOurs(_ cluster: Cluster, _ directory: DataDirectory) -> Bool {
        switch directory {
        case .holds(let control): cluster.initialize.identifier == control.systemIdentifier
        case .empty: cluster.initialize != .absent
        // Files that can't be read neither create nor lead a cluster.
        case .inaccessible, .unreadable: false
        }
    }

    /// When every member has lost its data, they would wait for each other for ever. `name`: what `patronictl` calls the cluster.
    package static func lostData(_ cluster: Cluster, name: String, me: MemberName) -> String? {
        guard case .done(let identifier) = cluster.initialize, cluster.isUnlocked,
            cluster.members.allSatisfy({ $0.name == me || $0.role == .uninitialized || $0.role == nil })
        else { return nil }
        return
            "the store says that the cluster \(name) exists (initialize key: \(identifier)), and no member has its data: this one "
            + "waits for one that has. If the data are gone for good, \"patronictl remove \(name)\" lets a new cluster begin"
    }
}

extension ClusterHome {
    /// The message for the operator; nil where there is nothing to say. `here`: the configured place.
    package func text(_ directory: DataDirectory, here: String) -> String? {
        switch self {
        case .here: return nil
        case .moved(let place):
            return
                "the cluster moves from \(place.name) to \(here), in maintenance mode; members that are started with the old "
                + "configuration would not see it"
        case .unknown(let place, let failure):
            return
                "there is no cluster yet in \(here), and \(place.name) can't say whether it is there: \(failure). Waiting for an "
                + "answer, as each place would have a primary of its own; \(Self.way(out: place.kind))"
        case .elsewhere(let place):
            let what =
                if case .holds(let control) = directory {
                    "this server's data belong to a cluster (system \(control.systemIdentifier)) that is in \(place.name)"
                } else {
                    "a cluster of this name is in \(place.name)"
                }
            return
                "\(what). The configuration names \(here), where there is none: with one there, too, there would be two "
                + "primaries. To stay in the cluster, \(Self.remedy(place.kind)). To move it, do so in maintenance mode (patronictl "
                + "pause), with all its members stopped; what is left of an old one goes by \"patronictl remove\""
        }
    }

    private static func remedy(_ kind: OtherPlace.Kind) -> String {
        switch kind {
        case .withoutGroup:
            "take citus.group and citus.database out of the configuration (earlier versions took no notice of them)"
        case .group(let number): "set citus.group (\(number)?) and citus.database as its other members have them"
        case .otherObjects: "set kubernetes.use_endpoints as its other members have it"
        case .store(let other, let used): "take the section \(used) out of the configuration, so that \(other) is used"
        }
    }

    private static func way(out kind: OtherPlace.Kind) -> String {
        if case .store(let other, _) = kind {
            "if \(other) is not the cluster's store, take that section out of the configuration"
        } else {
            "it is the same store"
        }
    }
}
