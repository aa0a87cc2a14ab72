// Records the location of the new PostgreSQL binaries after a major upgrade, while the configuration still points to
// the old ones.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// An override of `postgresql.bin_dir` that a major upgrade writes to the YAML file `DATA_DIR.bin_dir`, next
/// to the data directory. The upgrade does not edit the local configuration file, which often belongs to root or to
/// another tool. The override applies only while `bin_dir` is one of the directories that upgrades have replaced.
package struct BinDirectoryOverride: Sendable, Hashable {
    /// The `bin_dir` in the configuration.
    package var configuredDirectory: FilePath
    /// The directory that is used instead.
    package var replacementDirectory: FilePath
    /// The replacements of earlier upgrades. The administrator might have set `bin_dir` to one and kept this file.
    var intermediateDirectories: [FilePath] = []

    package init(configuredDirectory: FilePath, replacementDirectory: FilePath) {
        self.configuredDirectory = configuredDirectory
        self.replacementDirectory = replacementDirectory
    }

    package static func filePath(forDataDirectory dataDirectory: FilePath) -> FilePath {
        dataDirectory.appendingSuffix(".bin_dir")
    }

    /// Returns nil if there is no readable override file. This call blocks.
    package static func read(forDataDirectory dataDirectory: FilePath) -> BinDirectoryOverride? {
        guard let bytes = try? FileReading.bytes(filePath(forDataDirectory: dataDirectory), limit: 1 << 16),
            let note = try? YAML.parse(bytes, source: filePath(forDataDirectory: dataDirectory).string),
            let directory = note["bin_dir"]?.string
        else { return nil }
        var override = BinDirectoryOverride(
            configuredDirectory: FilePath(note["instead_of"]?.string ?? ""), replacementDirectory: FilePath(directory))
        override.intermediateDirectories = (note["also_instead_of"]?.array ?? []).map { FilePath($0.string ?? "") }
        return override
    }

    /// Writes the override file, so that the binaries in `directory` are used instead of those in `current`. This call
    /// blocks.
    package static func write(_ directory: FilePath, insteadOf current: FilePath, for dataDirectory: FilePath)
        throws(FileError)
    {
        // After a second upgrade, the configuration might still point to the binaries from before the first one.
        var override = BinDirectoryOverride(configuredDirectory: current, replacementDirectory: directory)
        if let last = read(forDataDirectory: dataDirectory) {
            if last.replacementDirectory == directory, last.intermediateDirectories.contains(current) { return }
            if last.replacementDirectory == current {
                override.configuredDirectory = last.configuredDirectory
                override.intermediateDirectories = last.intermediateDirectories + [current]
            }
        }
        try AtomicFile.write(filePath(forDataDirectory: dataDirectory), override.fileContents, mode: 0o644)
    }

    var fileContents: String {
        let intermediate = JSON.array(intermediateDirectories.map { .string($0.string) }).text()
        return """
            # Written by a major upgrade. If postgresql.bin_dir is still set to the old directory ("instead_of"),
            # the agent uses the new directory ("bin_dir").
            # You can delete this file after you have set postgresql.bin_dir to the new directory.
            instead_of: \(JSON.string(configuredDirectory.string).text())
            bin_dir: \(JSON.string(replacementDirectory.string).text())

            """ + (intermediateDirectories.isEmpty ? "" : "also_instead_of: \(intermediate)\n")
    }
}

extension LocalConfiguration {
    /// Applies `match_data_version`, and then the `bin_dir` override, if any. This call blocks on disk I/O.
    /// patronictl passes `warns: false`, because it runs no PostgreSQL binaries.
    mutating func applyBinDirectoryOverride(warns: Bool) {
        func normalized(_ text: String) -> FilePath { text.isEmpty ? "" : PathResolutionContext.current.absolute(text) }
        guard let data = values.value(at: ["postgresql", "data_dir"])?.string.map(normalized) else { return }
        var directory = normalized(values.value(at: ["postgresql", "bin_dir"])?.string ?? "")
        if SettingsReader(values).flag("postgresql.match_data_version"),
            let matching = DataDirectoryVersion.binDirectory(like: directory, for: data)
        {
            directory = matching
            values.set(.string(matching.string), at: ["postgresql", "bin_dir"])
        }
        guard let note = BinDirectoryOverride.read(forDataDirectory: data),
            ([note.configuredDirectory] + note.intermediateDirectories).contains(where: {
                normalized($0.string) == directory
            })
        else { return }
        values.set(.string(note.replacementDirectory.string), at: ["postgresql", "bin_dir"])
        if !warns { return }
        warnings.append(
            """
            setting "postgresql.bin_dir" has not been updated since the last major upgrade: using \
            "\(note.replacementDirectory)", as recorded in \
            "\(BinDirectoryOverride.filePath(forDataDirectory: data))". HINT: Set "postgresql.bin_dir" to the new \
            directory.
            """
        )
    }
}
