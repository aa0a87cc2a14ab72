// The files that the agent creates among PostgreSQL's own.

import SystemPackage

/// The code that copies, replaces or empties a data directory recognizes the agent's files by this list. A raw value is a
/// path relative to the data directory.
package enum AgentFile: String, Sendable, CaseIterable {
    case dynamicConfiguration = "patroni.dynamic.json"
    case lastSeenDCSState = "patroni.dcs"
    case lease = "patroni.lease"
    case seal = "patroni.seal"
    case otherMembers = "patroni.others"
    case noFailsafePromise = "patroni.unpromised"
    case promotion = "patroni.promoting"
    case unconfirmedClone = "patroni.cloned"
    case replayTarget = "patroni.replay_target"
    case partialRewind = "patroni.rewinding"
    case newTablespaceLink = "patroni.link"
    case slotHistory = "patroni.suspended_slots"
    case awaitedConsumers = "patroni.awaited_consumers"
    /// Backups and pg_rewind skip a file with this prefix.
    case upgradeBundle = "pgsql_tmp.upgrade_bundle"
    /// Backups skip the contents of `pg_wal`, and pg_rewind does not copy a file with this prefix.
    case walReserve = "pg_wal/pgsql_tmp.reserve"
    case archiveBacklog = "pg_wal/pgsql_tmp.archive_backlog"
    case formerPrimary = "pg_wal/pgsql_tmp.former_primary"
    case archivedSegment = "pg_wal/pgsql_tmp.archived_segment"
    case archivedHistory = "pg_wal/patroni.history"
    case archivedHistoryForUpgrade = "pg_wal/upgrade-history.tmp"

    /// Whether the file still applies after a restore or a major upgrade has replaced the data.
    package var outlastsData: Bool { self == .slotHistory || self == .otherMembers }

    package var name: String { FilePath(rawValue).lastComponent?.string ?? rawValue }

    package func path(in dataDirectory: FilePath) -> FilePath { dataDirectory.appending(rawValue) }
}
