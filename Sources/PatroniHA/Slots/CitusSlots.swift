// Recognizes the replication slots that Citus uses to move shards between nodes.

import PatroniClusterModel

extension ExistingSlot {
    /// Whether the slot has a name like `citus_shard_move_slot_1_2`, with two or three numbers, and the matching plugin
    /// (HA-285).
    func belongsToCitus(in database: String) -> Bool {
        [("citus_shard_move_slot_", "pgoutput"), ("citus_shard_split_slot_", "citus")].contains { beginning, plugin in
            guard kind == .logical(database: database, plugin: plugin), name.hasPrefix(beginning) else { return false }
            let numbers = name.dropFirst(beginning.count).split(separator: "_", omittingEmptySubsequences: false)
            return (2...3).contains(numbers.count)
                && numbers.allSatisfy { number in CitusGroup.parseGroupNumber(number).map { $0 > 0 } ?? false }
        }
    }
}
