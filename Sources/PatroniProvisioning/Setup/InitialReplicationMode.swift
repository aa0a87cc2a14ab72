// The replication mode of a new cluster.

import PatroniSupport

enum InitialReplicationMode: String, Sendable {
    case synchronous, asynchronous

    /// Earlier releases have stored `true` for synchronous replication.
    init(setting: JSON?) { self = setting == true || setting == "quorum" ? .synchronous : .asynchronous }

    /// The value of `synchronous_mode`. In quorum mode, the failure of one standby does not delay commits.
    var setting: JSON { self == .synchronous ? "quorum" : false }
}
