// Decides which parts of PostgreSQL's log messages are allowed to leave the node.

import Glibc
import PatroniSupport

/// Any session can write any text to the log, so no text is copied from it. A message is rebuilt from a known format
/// and from those of its arguments that have a known shape.
enum MessageAllowlist {
    private static let mask = "***"
    private static let maximumLength = 1000
    /// An argument can be a message itself.
    private static let maximumDepth = 2

    private typealias Entry = (logged: MessageFormat, english: MessageFormat)

    private static let english: [Entry] = AllowedMessages.formats.map { MessageFormat($0.utf8) }.map { ($0, $0) }

    private static let translations: (entries: [Entry], severities: [String: String]) = {
        let formats = Dictionary(
            AllowedMessages.formats.map { format in
                (Array(["%N", "%H", "%V"].reduce(format) { $0.replacing($1, with: "%s") }.utf8), format)
            }
        ) { first, _ in first }
        var result: (entries: [Entry], severities: [String: String]) = ([], [:])
        for found in MessageCatalogs.translations(of: Set(formats.keys).union(severities.map { Array($0.utf8) })) {
            if let format = formats[found.original] {
                result.entries.append((MessageFormat(found.translated), MessageFormat(format.utf8)))
            } else {
                result.severities[String(decoding: found.translated, as: UTF8.self)] = String(
                    decoding: found.original, as: UTF8.self)
            }
        }
        // Of two formats that match, the one with more fixed text is more specific.
        result.entries = result.entries.map { ($0, $0.logged.literals.joined().count) }.sorted { $0.1 > $1.1 }.map(\.0)
        return result
    }()

    private static let severities = ["LOG", "WARNING", "ERROR", "FATAL", "PANIC"]

    /// The words for the severities from `ERROR` up, in all installed languages. The first use can block.
    static let errorSeverities = Set(severities.suffix(3)).union(
        translations.severities.filter { severities.suffix(3).contains($0.value) && !$0.key.isEmpty }.keys)

    /// Returns the English name of a severity, or nil for any other word. This call can block.
    static func severity(_ word: String) -> String? { severities.contains(word) ? word : translations.severities[word] }

    /// Returns the message in English with unknown arguments masked, or nil if it is not allowed. This call can block.
    static func text(of message: String) -> String? { text(of: message, depth: 0) }

    private static func text(of message: String, depth: Int) -> String? {
        guard depth <= maximumDepth else { return nil }
        func show(_ value: String, _ kind: MessageFormat.Argument) -> String? {
            Self.show(value, as: kind, depth: depth + 1)
        }
        let bytes = Array(message.utf8.prefix(maximumLength).prefix { $0 != UInt8(ascii: "\n") })
        func rebuild(with entries: [Entry]) -> String? {
            // Comparing the first byte is much faster than a match, and excludes most formats.
            for entry in entries where entry.logged.literals[0].isEmpty || entry.logged.literals[0][0] == bytes.first {
                if let text = entry.logged.match(bytes).flatMap({ entry.english.text(with: $0, show: show) }) {
                    return text
                }
            }
            return nil
        }
        return rebuild(with: english) ?? rebuild(with: translations.entries)
    }

    private static func show(_ value: String, as kind: MessageFormat.Argument, depth: Int) -> String? {
        switch kind {
        case .number: return consists(value, of: "0123456789ABCDEF.-", upTo: 20) ? value : nil
        case .hidden: return mask
        case .name:
            let isName = value.first?.isLetter == true && consists(value, of: letters + "0123456789_.-", upTo: 127)
            return isName ? value : mask
        case .version:
            let number = value.dropFirst("PostgreSQL ".count).prefix(8).prefix { "0123456789.".contains($0) }
            return value.hasPrefix("PostgreSQL ") ? "PostgreSQL \(number)" : nil
        case .text:
            if value.split(separator: " ").allSatisfy({ isKnown(word: String($0)) }) { return value }
            if let phrase = phrases.first(where: { $0 == value }) ?? text(of: value, depth: depth) { return phrase }
            // libpq appends the other server's error after its severity.
            let nested = value.firstRange(of: ":  ").flatMap { text(of: String(value[$0.upperBound...]), depth: depth) }
            return (nested ?? phrases.first { strstr(value, $0) != nil }).map { "\(mask) \($0)" } ?? mask
        }
    }

    private static let letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

    private static func consists(_ text: String, of characters: String, upTo length: Int) -> Bool {
        (1...length).contains(text.utf8.count) && text.utf8.allSatisfy(characters.utf8.contains)
    }

    private static func isKnown(word: String) -> Bool {
        let isAddress = word.count(where: { $0 == "." }) == 3 && consists(word, of: "0123456789.", upTo: 15)
        let isDataFile = ["base/", "global/", "pg_tblspc/", "pg_xact/", "pg_multixact/"].contains { word.hasPrefix($0) }
        let name = word.trimmingPrefix("pg_wal/")
        let isWALFile =
            consists(String(name.prefix(24)), of: "0123456789ABCDEF", upTo: 24) && name.count == 24
            && name.hasPrefix("0000") || hasShape(String(name), "xxxxxxxx.history")
        return AllowedMessages.words.contains(word) || isAddress || isWALFile || isTimestampPart(word)
            || isDataFile && consists(word, of: letters + "0123456789_./", upTo: 80)
    }

    /// Whether the word is a date, a time of day or a time zone.
    static func isTimestampPart(_ word: String) -> Bool {
        hasShape(word, "dddd-dd-dd") || ["UTC", "GMT"].contains(word) || hasShape(word, "+dd") || hasShape(word, "-dd")
            || hasShape(String(word.prefix(8)), "dd:dd:dd") && consists(word, of: "0123456789:.+-", upTo: 21)
            || word.hasSuffix("T") && word.count > 2 && consists(word, of: String(letters.suffix(26)), upTo: 4)
    }

    /// In `shape`, `d` stands for a decimal digit and `x` for a hexadecimal one.
    static func hasShape(_ word: String, _ shape: String) -> Bool {
        guard word.count == shape.count else { return false }
        return zip(word, shape).allSatisfy { (character: Character, wanted: Character) -> Bool in
            switch wanted {
            case "d": ("0"..."9").contains(character)
            case "x": character.isHexDigit
            default: character == wanted
            }
        }
    }

    /// The causes of failed system calls and connections. The longest comes first, because one can contain another.
    private static let phrases =
        ((1...125).map { String(cString: strerror($0)) } + AllowedMessages.phrases).sorted { $0.count > $1.count }
}
