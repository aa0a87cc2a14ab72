// Reads the replication slots of a stopped server from disk. PostgreSQL refuses to start if `max_replication_slots` or
// `wal_level` is too low for the existing slots.

import PatroniPlatform
import SystemPackage

/// The slots in `pg_replslot` that the next start must support.
package struct SlotsOnDisk: Sendable, Hashable {
    var count = 0
    /// The names of the logical slots, in alphabetical order.
    package var logicalSlotNames: [String] = []

}

extension SlotsOnDisk {

    /// Reads the persistent slots. Temporary slots are ignored, because the server removes them at startup. This call
    /// blocks.
    package init(_ dataDirectory: FilePath) {
        let directory = dataDirectory.appending("pg_replslot")
        for name in (try? FileReading.entryNames(in: directory)) ?? [] {
            guard let state = try? FileReading.readRange(of: directory.appending("\(name)/state"), from: 0, count: 88),
                state.count == 88
            else { continue }
            // The database OID and the persistency follow four 32-bit fields and the 64-byte name.
            if state[84..<88].contains(where: { $0 != 0 }) { continue }
            count += 1
            if state[80..<84].contains(where: { $0 != 0 }) { logicalSlotNames.append(name) }
        }
    }
}

extension ServerParameters {
    /// Raises `wal_level` and `max_replication_slots` to the values that the existing slots require, so that the server
    /// can always start. The configured values are reported as pending a restart. For example, a lowered `wal_level`
    /// takes effect only after the last logical slot is dropped.
    static func raisedForSlots(
        _ parameters: Parameters, for slots: SlotsOnDisk, version: Int
    ) -> (parameters: Parameters, pendingRestart: PendingRestart) {
        var result = parameters
        var pending = PendingRestart()
        func raise(_ name: String, to needed: String, from desired: String) {
            result[name] = needed
            pending[name] = ParameterChange(oldValue: needed, newValue: desired)
        }
        // PostgreSQL 19 also supports logical decoding with `wal_level = replica`.
        if !slots.logicalSlotNames.isEmpty, version < 190_000, let level = parameters["wal_level"],
            level.lowercased() != "logical"
        {
            raise("wal_level", to: "logical", from: level)
        }
        let name = "max_replication_slots"
        if let configured = parameters[name].flatMap({ ParameterNumber.integer($0, unit: nil) }),
            configured < Int64(slots.count)
        {
            raise(name, to: String(slots.count), from: String(configured))
        }
        return (result, pending)
    }
}
