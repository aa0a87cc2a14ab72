// The `citus` section, for a cluster whose tables are distributed over several primaries, each with its own replicas.

import PatroniClusterModel

/// The member's group in a Citus cluster (CFG-187, CFG-188).
package struct CitusSettings: Sendable, Hashable {
    /// The Citus group ID. Group 0 is the coordinator, and all other groups are workers.
    package var group: Int
    /// The database in which the Citus extension is installed.
    package var database: String

    package init(group: Int, database: String) {
        self.group = group
        self.database = database
    }

    package var isCoordinator: Bool { group == CitusGroup.coordinator }
}

extension CitusSettings {
    /// Fails unless both the group and the database are set (CFG-024).
    init?(_ reader: SettingsReader) {
        guard let group = reader.integer("citus.group"), let database = reader.nonEmptyText("citus.database") else {
            return nil
        }
        self.init(group: group, database: database)
    }
}
