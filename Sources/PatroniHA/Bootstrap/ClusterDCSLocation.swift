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
            """
            cluster "\(clusterName)" exists in the DCS (initialize key: \(identifier)), but no member has its data; \
            waiting for a member with data. HINT: If the data is permanently lost, run "patronictl remove \
            \(clusterName)" so that a new cluster can be bootstrapped.
            """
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
                """
                moving the cluster from \(location.name) to \(configuredLocation) in maintenance mode; members that \
                are started with the old configuration will not find the moved cluster
                """
        case .alternateLocationUnreachable(let location, let failure):
            return
                """
                the cluster was not found in \(configuredLocation), and the agent could not check whether it exists \
                in \(location.name): \(failure). The agent waits until this check succeeds, because a second cluster \
                would cause split-brain. HINT: \(Self.adviceIfUnreachable(for: location.kind))
                """
        case .atAlternateLocation(let location):
            let what =
                if case .initialized(let control) = directory {
                    """
                    the data directory belongs to a cluster (system identifier \(control.systemIdentifier)) that is \
                    registered in \(location.name)
                    """
                } else {
                    "a cluster with this name is registered in \(location.name)"
                }
            return
                """
                \(what), but the configuration specifies \(configuredLocation); creating a second cluster in the \
                configured location would cause split-brain. HINT: To stay in the existing cluster, \
                \(Self.adviceToStayInCluster(location.kind)). To move the cluster, first run "patronictl pause" and \
                stop the agents of all members. To delete an obsolete cluster from the DCS, run "patronictl remove".
                """
        }
    }

    private static func adviceToStayInCluster(_ kind: AlternateDCSLocation.Kind) -> String {
        switch kind {
        case .withoutCitusGroup:
            "remove citus.group and citus.database from the configuration (earlier versions ignored them)"
        case .citusGroup(let number):
            "set citus.group (probably \(number)) and citus.database to the same values as on the other members"
        case .otherUseEndpointsValue: "set kubernetes.use_endpoints to the same value as on the other members"
        case .otherDCSSection(let other, let used):
            "remove the \"\(used)\" section from the configuration so that \(other) is used"
        }
    }

    private static func adviceIfUnreachable(for kind: AlternateDCSLocation.Kind) -> String {
        if case .otherDCSSection(let other, _) = kind {
            "If the cluster does not use \(other) as its DCS, remove the \"\(other)\" section from the configuration."
        } else {
            "Check that the DCS is reachable and that the agent has permission to read both locations."
        }
    }
}
