// Reads the slots of a stopped server, because PostgreSQL refuses to start if its settings are too low for them.

import PatroniPlatform
import SystemPackage

/// The slots in `pg_replslot` that the next start must support.
struct SlotsOnDisk: Sendable, Hashable {
    var count = 0
    /// The names of the logical slots, in alphabetical order.
    var logicalSlotNames: [String] = []

}

extension SlotsOnDisk {

    /// Reads the persistent slots. Temporary slots are ignored, because the server removes them at startup. This call
    /// blocks.
    init(_ dataDirectory: FilePath) {
        let directory = dataDirectory.appending("pg_replslot")
        for name in (try? FileReading.names(in: directory)) ?? [] {
            guard let state = try? FileReading.part(of: directory.appending("\(name)/state"), from: 0, count: 88),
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
    /// Raises the parameters that the slots require, and reports the configured values as pending a restart. A lowered
    /// `wal_level` takes effect after the last logical slot is dropped, so the server can always start.
    static func raised(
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
        if let configured = parameters[name].flatMap({ ParameterNumber.integer($0, unit: nil) }), configured < Int64(slots.count) {
            raise(name, to: String(slots.count), from: String(configured))
        }
        return (result, pending)
    }
}
