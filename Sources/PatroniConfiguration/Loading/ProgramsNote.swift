// After a major upgrade: where PostgreSQL's programs are, while the configuration still names those of the old version.

import PatroniPlatform
import PatroniSupport

/// `DATA_DIR.bin_dir`, two lines of YAML beside the data directory. The member's own file often belongs to root or to another
/// tool, so the upgrade leaves it alone. As soon as an operator changes `bin_dir` there, that counts.
package struct ProgramsNote: Sendable, Hashable {
    /// The `bin_dir` that the configuration has.
    package var configured: String
    /// The one that counts instead.
    package var folder: String

    package init(configured: String, folder: String) {
        self.configured = configured
        self.folder = folder
    }

    package static func path(_ dataDirectory: String) -> String { "\(dataDirectory).bin_dir" }

    /// Nil when there is none that can be read. Blocking.
    package static func read(_ dataDirectory: String) -> ProgramsNote? {
        guard let bytes = try? FileReading.bytes(path(dataDirectory), limit: 1 << 16),
            let note = try? YAML.parse(bytes, source: path(dataDirectory)), let folder = note["bin_dir"]?.string
        else { return nil }
        return ProgramsNote(configured: note["instead_of"]?.string ?? "", folder: folder)
    }

    /// Notes that programs in `folder` are to be used where now those in `current` are. Blocking.
    package static func write(_ folder: String, insteadOf current: String, for dataDirectory: String) throws(FileError)
    {
        // After a second upgrade the configuration may still name the programs from before the first one.
        let last = read(dataDirectory)
        let configured = last?.folder == current ? last?.configured ?? current : current
        try AtomicFile.write(
            path(dataDirectory), ProgramsNote(configured: configured, folder: folder).text, mode: 0o644)
    }

    var text: String {
        """
        # PostgreSQL was upgraded. While the configuration names the first folder as bin_dir, the second one counts.
        # When the new one stands there, this file may be deleted.
        instead_of: \(JSON.string(configured).text())
        bin_dir: \(JSON.string(folder).text())

        """
    }
}

extension LocalConfiguration {
    /// Puts the new programs in the place of the old ones. Blocking. patronictl runs none, and tells nothing.
    mutating func followUpgrade(tells: Bool) {
        func normalized(_ path: String) -> String { path.isEmpty ? path : ProcessPlace.here.absolute(path) }
        guard let data = values.value(at: ["postgresql", "data_dir"])?.string.map(normalized),
            let note = ProgramsNote.read(data),
            normalized(note.configured) == normalized(values.value(at: ["postgresql", "bin_dir"])?.string ?? "")
        else { return }
        values.set(.string(note.folder), at: ["postgresql", "bin_dir"])
        if !tells { return }
        warnings.append(
            "postgresql.bin_dir is from before the last upgrade: \(note.folder) counts, as \(ProgramsNote.path(data)) says"
        )
    }
}
