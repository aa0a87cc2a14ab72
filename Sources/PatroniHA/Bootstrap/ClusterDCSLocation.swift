// Detects a cluster that already exists at another DCS location. The check runs before a member bootstraps a cluster or
// becomes the leader of one that looks empty.

import PatroniClusterModel
import PatroniSupport

/// A DCS location, other than the configured one, that might contain the cluster's keys.
package struct AlternateDCSLocation: Sendable, Hashable {
    /// How this location differs from the configured one.
    package enum Kind: Sendable, Hashable {
        /// The same DCS, without the configured Citus group.
        case withoutCitusGroup
        /// The same DCS, but under a Citus group, although this member's configuration has no Citus group.
        case citusGroup(Int)
        /// Kubernetes, with the other value of `kubernetes.use_endpoints`.
        case otherUseEndpointsValue
        /// The DCS of another section in the configuration file, which has more than one DCS section.
        case otherDCSSection(String, inUse: String)
    }

    package enum SearchResult: Sendable, Hashable {
        case cluster(Cluster)
        /// The location is unreachable, so it might or might not contain the cluster.
        case unreachable(DCSError)
    }

    package var kind: Kind
    /// The name of the location in messages.
    package var name: String
    package var searchResult: SearchResult

    package init(_ kind: Kind, _ name: String, _ searchResult: SearchResult) {
        self.kind = kind
        self.name = name
        self.searchResult = searchResult
    }
}

/// The DCS location that holds the keys of this member's cluster. All members must use the same location. Members in
/// different locations would use different leader keys and elect separate primaries.
package enum ClusterDCSLocation: Sendable, Hashable {
    /// No other location contains the cluster.
    case atConfiguredLocation
    /// The cluster's keys are still at another DCS location, and an operator is moving the cluster to the configured
    /// location in maintenance mode.
    case moved(from: AlternateDCSLocation)
    case atAlternateLocation(AlternateDCSLocation)
    /// An alternate DCS location could not be queried, so it might contain the cluster.
    case alternateLocationUnreachable(AlternateDCSLocation, DCSError)

    /// Whether the alternate DCS locations have to be searched. The search is skipped if the configured location has an
    /// `initialize` key or a leader.
    package static func needsSearchOfAlternateLocations(_ cluster: Cluster) -> Bool {
        cluster.initialize == .absent && cluster.isLeaderLockFree
    }

    /// Determines where the cluster is from the search results of all alternate DCS locations. A cluster at an
    /// alternate location counts as moved under two conditions. The cluster must be in maintenance mode, so that no
    /// member is promoted. No other member can still be using that location.
    package static func locateCluster(
        owning directory: DataDirectoryState, among locations: [AlternateDCSLocation], me: MemberName
    )
        -> ClusterDCSLocation
    {
        var clusterLocation = ClusterDCSLocation.atConfiguredLocation
        for location in locations {
            switch location.searchResult {
            case .unreachable(let failure):
                if clusterLocation == .atConfiguredLocation {
                    clusterLocation = .alternateLocationUnreachable(location, failure)
                }
            case .cluster(let cluster):
                guard isOwnCluster(cluster, directory) else { continue }
                let isPaused = cluster.configuration?.values["pause"].flatMap(Tags.parseBoolean) ?? false
                let isUnusedByOtherMembers =
                    cluster.members.allSatisfy { $0.name == me } && [nil, me].contains(cluster.leader?.name)
                if !isPaused || !isUnusedByOtherMembers { return .atAlternateLocation(location) }
                clusterLocation = .moved(from: location)
            }
        }
        return clusterLocation
    }

    /// Whether this member belongs to `cluster`. If the member has data, the system identifiers must match. A member
    /// without data belongs to any initialized cluster, so that the member does not bootstrap a second cluster with the
    /// same name.
    private static func isOwnCluster(_ cluster: Cluster, _ directory: DataDirectoryState) -> Bool {
        switch directory {
        case .initialized(let control): cluster.initialize.systemIdentifier == control.systemIdentifier
        case .empty: cluster.initialize != .absent
        // Unreadable data matches no cluster. This is safe, because a member with unreadable data neither bootstraps a
        // cluster nor becomes its leader.
        case .inaccessible, .systemIdentifierUnreadable: false
        }
    }

    /// Returns a message if all members have lost their data, in which case they would wait for each other forever.
    /// `clusterName` is the cluster's name in `patronictl`.
    package static func messageIfAllMembersLostData(_ cluster: Cluster, clusterName: String, me: MemberName) -> String?
    {
        guard case .done(let identifier) = cluster.initialize, cluster.isLeaderLockFree,
            cluster.members.allSatisfy({ $0.name == me || $0.role == .uninitialized || $0.role == nil })
        else { return nil }
        return
            "the store says that the cluster \(clusterName) exists (initialize key: \(identifier)), and no member has its data: this one "
            + "waits for one that has. If the data are gone for good, \"patronictl remove \(clusterName)\" lets a new cluster begin"
    }
}

extension ClusterDCSLocation {
    /// Returns the message for the operator, or nil if there is nothing to report. `configuredLocation` describes the
    /// DCS location in this member's configuration.
    package func operatorMessage(_ directory: DataDirectoryState, configuredLocation: String) -> String? {
        switch self {
        case .atConfiguredLocation: return nil
        case .moved(let location):
            return
                "the cluster moves from \(location.name) to \(configuredLocation), in maintenance mode; members that are started with the old "
                + "configuration would not see it"
        case .alternateLocationUnreachable(let location, let failure):
            return
                "there is no cluster yet in \(configuredLocation), and \(location.name) can't say whether it is there: \(failure). Waiting for an "
                + "answer, as each place would have a primary of its own; \(Self.adviceIfUnreachable(for: location.kind))"
        case .atAlternateLocation(let location):
            let what =
                if case .initialized(let control) = directory {
                    "this server's data belong to a cluster (system \(control.systemIdentifier)) that is in \(location.name)"
                } else {
                    "a cluster of this name is in \(location.name)"
                }
            return
                "\(what). The configuration names \(configuredLocation), where there is none: with one there, too, there would be two "
                + "primaries. To stay in the cluster, \(Self.adviceToStayInCluster(location.kind)). To move it, do so in maintenance mode (patronictl "
                + "pause), with all its members stopped; what is left of an old one goes by \"patronictl remove\""
        }
    }

    private static func adviceToStayInCluster(_ kind: AlternateDCSLocation.Kind) -> String {
        switch kind {
        case .withoutCitusGroup:
            "take citus.group and citus.database out of the configuration (earlier versions took no notice of them)"
        case .citusGroup(let number): "set citus.group (\(number)?) and citus.database as its other members have them"
        case .otherUseEndpointsValue: "set kubernetes.use_endpoints as its other members have it"
        case .otherDCSSection(let other, let used):
            "take the section \(used) out of the configuration, so that \(other) is used"
        }
    }

    private static func adviceIfUnreachable(for kind: AlternateDCSLocation.Kind) -> String {
        if case .otherDCSSection(let other, _) = kind {
            "if \(other) is not the cluster's store, take that section out of the configuration"
        } else {
            "it is the same store"
        }
    }
}
