// Reads the operator's PostgreSQL configuration files, following their include directives. All functions block.

import PatroniPlatform
import PatroniPostgres
import SystemPackage

/// A best-effort parser for PostgreSQL configuration files. It does not validate them, because only PostgreSQL can. If
/// the parser misreads a line, the line is left unchanged, and PostgreSQL rejects it if it is invalid.
struct SettingsFiles: Sendable {
    struct Setting: Sendable, Hashable {
        /// The name in lower case.
        var name: String
        var value: String
    }

    private(set) var settings: [FilePath: [Setting]] = [:]

    /// PostgreSQL's limit for nested includes.
    private static let maximumDepth = 10

    init(_ roots: [FilePath]) { for root in roots { read(root, depth: 0) } }

    var names: Set<String> { Set(settings.values.joined().map(\.name)) }

    func values(of name: String) -> [String] { settings.values.joined().filter { $0.name == name }.map(\.value) }

    private mutating func read(_ path: FilePath, depth: Int) {
        guard depth <= Self.maximumDepth, let real = FileReading.realPath(path),
            settings[real] == nil, let bytes = try? FileReading.bytes(real, limit: ServerFileWriter.maximumFileSize)
        else { return }
        settings[real] = []
        for setting in bytes.split(separator: 0x0A).compactMap(Self.setting) {
            let target = path.removingLastComponent().pushing(FilePath(setting.value))
            switch setting.name {
            case "include", "include_if_exists": read(target, depth: depth + 1)
            case "include_dir":
                let names = (try? FileReading.entryNames(in: target)) ?? []
                for name in names where name.hasSuffix(".conf") && !name.hasPrefix(".") {
                    read(target.appending(name), depth: depth + 1)
                }
            default: settings[real]?.append(setting)
            }
        }
    }

    /// Comments out the named settings in the files below `directory`, and returns the names that it found. Other files
    /// are shared with the running server and are not modified.
    func commentOut(_ names: Set<String>, below directory: FilePath) throws(FileError) -> Set<String> {
        var disabled: Set<String> = []
        for (path, found) in settings where path.starts(with: directory) {
            let present = names.intersection(found.map(\.name))
            if present.isEmpty { continue }
            let bytes = try FileReading.bytes(path, limit: ServerFileWriter.maximumFileSize)
            let lines = bytes.split(separator: 0x0A, omittingEmptySubsequences: false).map { line -> [UInt8] in
                let isDisabled = Self.setting(line).map { present.contains($0.name) } ?? false
                return Array(isDisabled ? "# not supported by this PostgreSQL version: ".utf8 : "".utf8) + line
            }
            let mode = try FileOwnership.of(path)?.mode ?? 0o600
            try AtomicFile.write(path, lines.joined(separator: [0x0A]), mode: mode)
            disabled.formUnion(present)
        }
        return disabled
    }

    /// Parses `name [=] value`. Returns nil for a comment or an empty line.
    private static func setting(_ line: ArraySlice<UInt8>) -> Setting? {
        func endsWord(_ byte: UInt8) -> Bool { byte <= 0x20 || "#='".utf8.contains(byte) }
        var rest = line.drop { $0 <= 0x20 }
        let name = rest.prefix { !endsWord($0) }
        if name.isEmpty { return nil }
        rest = rest.dropFirst(name.count).drop { $0 <= 0x20 || $0 == UInt8(ascii: "=") }
        var value = Array(rest.prefix { !endsWord($0) })
        let quote = UInt8(ascii: "'")
        if rest.popFirst() == quote {
            while let byte = rest.popFirst() {
                if byte == quote, rest.first != quote { break }
                value.append(byte == quote || byte == UInt8(ascii: "\\") ? rest.popFirst() ?? byte : byte)
            }
        }
        return Setting(
            name: String(decoding: name, as: UTF8.self).lowercased(), value: String(decoding: value, as: UTF8.self))
    }
}
