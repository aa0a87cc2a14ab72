// The slots that a stopped server will find when it starts: PostgreSQL refuses to start with settings that don't suit them.

import PatroniPlatform
import SystemPackage

/// What `pg_replslot` asks of the next start.
struct SlotsOnDisk: Sendable, Hashable {
    var count = 0
    /// Slots of a database, in alphabetical order.
    var logical: [String] = []

}

extension SlotsOnDisk {

    /// Temporary ones go at the start. Blocking.
    init(_ dataDirectory: FilePath) {
        let folder = dataDirectory.appending("pg_replslot")
        for name in (try? FileReading.names(in: folder)) ?? [] {
            guard let state = try? FileReading.part(of: folder.appending("\(name)/state"), from: 0, count: 88),
                state.count == 88
            else { continue }
            // Behind four numbers and a name of 64 bytes: the database, and whether it outlives its session.
            if state[84..<88].contains(where: { $0 != 0 }) { continue }
            count += 1
            if state[80..<84].contains(where: { $0 != 0 }) { logical.append(name) }
        }
    }
}

extension ServerParameters {
    /// Raises what the slots need, and says what a later start without them would lower again. An operator who takes
    /// `wal_level` back gets it once the last logical slot is gone; until then the server runs.
    static func raised(
        _ parameters: Parameters, for slots: SlotsOnDisk, version: Int
    ) -> (parameters: Parameters, pendingRestart: PendingRestart) {
        var result = parameters
        var pending = PendingRestart()
        func raise(_ name: String, to needed: String, from wanted: String) {
            result[name] = needed
            pending[name] = ParameterChange(oldValue: needed, newValue: wanted)
        }
        // 19 decodes with `replica`, too.
        if !slots.logical.isEmpty, version < 190_000, let level = parameters["wal_level"],
            level.lowercased() != "logical"
        {
            raise("wal_level", to: "logical", from: level)
        }
        let name = "max_replication_slots"
        if let most = parameters[name].flatMap({ ParameterNumber.integer($0, unit: nil) }), most < Int64(slots.count) {
            raise(name, to: String(slots.count), from: String(most))
        }
        return (result, pending)
    }
}
