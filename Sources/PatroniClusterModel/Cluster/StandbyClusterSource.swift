// The replication source of a standby cluster: another cluster's primary, its WAL archive, or both.

import PatroniSupport

/// The `standby_cluster` section of the dynamic configuration (CFG-219 to CFG-223). At least one of `host`, `port` and
/// `restore_command` is set (HA-221).
package struct StandbyClusterSource: Sendable, Hashable, Codable {
    /// One host, or several separated by commas.
    package var hosts: String?
    /// The port for all hosts, or a comma-separated list with one port per host.
    package var ports: String?
    /// The replication slot on the remote primary, or nil if no slot is used (HA-223).
    package var slotName: String?
    /// The methods that create the standby leader and its replicas (HA-066). An empty list means `basebackup`.
    package var createReplicaMethods: [String] = []
    package var restoreCommand: String?
    package var archiveCleanupCommand: String?
    /// The apply delay, which affects only the standby leader (HA-225).
    package var recoveryMinApplyDelay: String?

    private enum CodingKeys: String, CodingKey {
        case hosts, ports, slotName, createReplicaMethods, restoreCommand, archiveCleanupCommand, recoveryMinApplyDelay
    }

    /// Returns nil if the section does not define a standby cluster.
    package init?(_ section: JSONObject) {
        func text(_ key: String) -> String? {
            switch section[key] {
            case .string(let text)? where !text.isEmpty: text
            case .int(let number)? where number != 0: String(number)
            default: nil
            }
        }
        hosts = text("host")
        ports = text("port")
        restoreCommand = text("restore_command")
        guard hosts != nil || ports != nil || restoreCommand != nil else { return nil }
        slotName = text("primary_slot_name")
        archiveCleanupCommand = text("archive_cleanup_command")
        recoveryMinApplyDelay = text("recovery_min_apply_delay")
        switch section["create_replica_methods"] {
        case .array(let methods)?: createReplicaMethods = methods.compactMap(\.string)
        case .string(let methods)?:
            createReplicaMethods = methods.split(separator: ",").map { name in
                String(name.drop(while: \.isWhitespace).prefix { !$0.isWhitespace })
            }
        default: break
        }
    }

    /// Whether there is a server to stream from, and not just an archive.
    package var hasRemoteServer: Bool { hosts != nil || ports != nil }

    /// Whether several remote hosts are listed. If so, the primary has to be identified, because any listed host might
    /// currently be a replica.
    package var hasSeveralHosts: Bool { hosts?.contains(",") ?? false }
}
