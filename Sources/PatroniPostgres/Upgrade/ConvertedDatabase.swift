// The new database between pg_upgrade's end and its place as the data directory, and the way back until then. Blocking.

import PatroniConfiguration
import PatroniCore
import PatroniPlatform

/// Written beside the new data when pg_upgrade has succeeded: from then on only the store can say which database counts.
struct ConvertedDatabase: Sendable, Hashable {
    var identifier: SystemIdentifier
    var oldVersion: Int
    /// The folder of the new programs.
    var programs: String

    static func folder(_ data: String) -> String { "\(data).upgrade" }
    private static func mark(_ data: String) -> String { "\(folder(data))/converted" }

    static func read(_ data: String) -> ConvertedDatabase? {
        guard let text = try? FileReading.text(mark(data)), let json = try? JSON.parse(text),
            let identifier = json["identifier"]?.string.flatMap(SystemIdentifier.init),
            let version = json["old_version"]?.int, let programs = json["bin_dir"]?.string
        else { return nil }
        return ConvertedDatabase(identifier: identifier, oldVersion: Int(version), programs: programs)
    }

    func write(beside data: String) throws(FileError) {
        let json: JSONObject = [
            "identifier": .string(identifier.text), "old_version": .int(Int64(oldVersion)),
            "bin_dir": .string(programs),
        ]
        try DurableFile.write(Self.mark(data), json.text())
    }

    /// Makes the new data the data directory; the old ones get another name. Interrupted anywhere, it can be repeated. Returns
    /// where the old data are.
    func takePlace(of data: String, programs current: String) throws(FileError) -> String {
        let new = "\(Self.folder(data))/data"
        var old = "\(data)-old-\(oldVersion)"
        if FileReading.exists(new) {
            if FileReading.exists(data) {
                var number = 1
                while FileReading.exists(old) {
                    number += 1
                    old = "\(data)-old-\(oldVersion)-\(number)"
                }
                try DurableFile.move(data, to: old)
            }
            if current != programs { try ProgramsNote.write(programs, insteadOf: current, for: data) }
            try DurableFile.move(new, to: data)
        }
        try FileTree.remove(Self.folder(data))
        return old
    }

    /// pg_upgrade renames the control file before it links the first table, so that the old database is not started by mistake. As
    /// long as the new one has served no client, the old one is whole.
    static func reviveOld(_ data: String) throws(FileError) {
        let control = "\(data)/global/pg_control"
        if !FileReading.exists(control), FileReading.exists(control + ".old") {
            try DurableFile.move(control + ".old", to: control)
        }
    }
}
