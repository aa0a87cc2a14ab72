// The state and role that a member publishes in the DCS.

/// The `state` field of a member key (DCS-014). The cases are in the order of the `patroni_postgres_state` metric
/// (API-126).
package enum MemberState: String, Sendable, Hashable, Codable, CaseIterable {
    case initializing = "initializing new cluster"
    case initdbFailed = "initdb failed"
    case runningCustomBootstrap = "running custom bootstrap script"
    case customBootstrapFailed = "custom bootstrap failed"
    case creatingReplica = "creating replica"
    case running
    case starting
    case startingAfterCustomBootstrap = "starting after custom bootstrap"
    case startFailed = "start failed"
    case restarting
    case restartFailed = "restart failed"
    case stopping
    case stopped
    case stopFailed = "stop failed"
    case crashed
}

/// The `role` field of a member key (DCS-015).
package enum MemberRole: String, Sendable, Hashable, Codable, CaseIterable {
    case primary
    case standbyLeader = "standby_leader"
    case replica
    case demoted
    case uninitialized
    /// Promotion was requested but has not completed. Callbacks receive this role as `primary`.
    case promoted

    /// Parses a role, including `master`, which Patroni before 4.0 publishes (DCS-015).
    package init?(parsing word: String) {
        if word == "master" { self = .primary } else { self.init(rawValue: word) }
    }

    /// The role name that is passed to callbacks (HA-302, HA-415).
    package var callbackName: String { self == .promoted ? MemberRole.primary.rawValue : rawValue }
}
