// Reads the installed translations of PostgreSQL's messages. All methods block.

import PatroniPlatform
import SystemPackage

enum MessageCatalogs {
    /// Returns every installed translation of `originals`, in all languages and PostgreSQL versions.
    static func translations(of originals: Set<[UInt8]>) -> Set<Translation> {
        func entries(_ directory: FilePath, startingWith prefix: String = "") -> [FilePath] {
            ((try? FileReading.entryNames(in: directory)) ?? []).filter { $0.hasPrefix(prefix) }
                .map { directory.appending($0) }
        }
        let prefixes = ["/usr", "/usr/local", "/usr/local/pgsql"] + entries("/usr", startingWith: "pgsql-")
        let files = prefixes.flatMap { entries($0.appending("share/locale")) }
            .flatMap { entries($0.appending("LC_MESSAGES"), startingWith: "postgres-") }
        return Set(
            files.flatMap { translations(of: originals, in: (try? FileReading.bytes($0, limit: 1 << 24)) ?? []) })
    }

    struct Translation: Hashable {
        var original: [UInt8]
        var translated: [UInt8]
    }

    /// Reads a little-endian gettext MO file. Its header has the number of messages, followed by the offsets of two
    /// tables. Each table has a length and an offset for each message.
    static func translations(of originals: Set<[UInt8]>, in file: [UInt8]) -> [Translation] {
        func number(at offset: Int) -> Int {
            guard offset + 4 <= file.count else { return 0 }
            return Int(file[offset]) | Int(file[offset + 1]) << 8 | Int(file[offset + 2]) << 16
                | Int(file[offset + 3]) << 24
        }
        func text(_ index: Int, inTableAt table: Int) -> [UInt8] {
            let (length, start) = (number(at: table + 8 * index), number(at: table + 8 * index + 4))
            return start + length <= file.count ? Array(file[start..<start + length]) : []
        }
        guard number(at: 0) == 0x9504_12DE else { return [] }
        let (originalTable, translatedTable) = (number(at: 12), number(at: 16))
        return (0..<min(number(at: 8), file.count / 8)).compactMap { index in
            let original = text(index, inTableAt: originalTable)
            guard originals.contains(original) else { return nil }
            return Translation(original: original, translated: text(index, inTableAt: translatedTable))
        }
    }
}
