// After a major upgrade: where PostgreSQL's programs are, while the configuration still names those of the old version.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// `DATA_DIR.bin_dir`, two lines of YAML beside the data directory. The member's own file often belongs to root or to another
/// tool, so the upgrade leaves it alone. As soon as an operator changes `bin_dir` there, that counts.
package struct ProgramsNote: Sendable, Hashable {
    /// The `bin_dir` that the configuration has.
    package var configured: FilePath
    /// The one that counts instead.
    package var folder: FilePath

    package init(configured: FilePath, folder: FilePath) {
        self.configured = configured
        self.folder = folder
    }

    package static func path(_ dataDirectory: FilePath) -> FilePath { dataDirectory.appendingSuffix(".bin_dir") }

    /// Nil when there is none that can be read. Blocking.
    package static func read(_ dataDirectory: FilePath) -> ProgramsNote? {
        guard let bytes = try? FileReading.bytes(path(dataDirectory), limit: 1 << 16),
            let note = try? YAML.parse(bytes, source: path(dataDirectory).string), let folder = note["bin_dir"]?.string
        else { return nil }
        return ProgramsNote(configured: FilePath(note["instead_of"]?.string ?? ""), folder: FilePath(folder))
    }

    /// Notes that programs in `folder` are to be used where now those in `current` are. Blocking.
    package static func write(_ folder: FilePath, insteadOf current: FilePath, for dataDirectory: FilePath)
        throws(FileError)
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
        instead_of: \(JSON.string(configured.string).text())
        bin_dir: \(JSON.string(folder.string).text())

        """
    }
}

extension LocalConfiguration {
    /// Puts the new programs in the place of the old ones. Blocking. patronictl runs none, and tells nothing.
    mutating func followUpgrade(tells: Bool) {
        func normalized(_ text: String) -> FilePath { text.isEmpty ? "" : ProcessPlace.here.absolute(text) }
        guard let data = values.value(at: ["postgresql", "data_dir"])?.string.map(normalized),
            let note = ProgramsNote.read(data),
            normalized(note.configured.string) == normalized(values.value(at: ["postgresql", "bin_dir"])?.string ?? "")
        else { return }
        values.set(.string(note.folder.string), at: ["postgresql", "bin_dir"])
        if !tells { return }
        warnings.append(
            "postgresql.bin_dir is from before the last upgrade: \(note.folder) counts, as \(ProgramsNote.path(data)) says"
        )
    }
}
