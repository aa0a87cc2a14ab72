// Names that would otherwise all be strings.

import PatroniSupport

/// The name of one member, unique in its cluster (`name`, CFG-048).
package struct MemberName: Sendable, Hashable, Comparable, Codable, ExpressibleByStringLiteral, CustomStringConvertible
{
    package let text: String

    package init(_ text: String) { self.text = text }
    package init(stringLiteral value: String) { text = value }
    package var description: String { text }
    package static func < (left: MemberName, right: MemberName) -> Bool { left.text < right.text }

    package init(from decoder: any Decoder) throws { text = try decoder.singleValueContainer().decode(String.self) }
    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(text)
    }

    /// The replication slot that this member streams from: PostgreSQL allows lower-case letters, digits and `_` in 63
    /// characters, so everything else is folded (DCS-044).
    package var slotName: String {
        let isPlain = text.utf8.allSatisfy { byte in
            switch byte {
            case 0x61...0x7A, 0x30...0x39, 0x5F: true
            default: false
            }
        }
        if isPlain, text.utf8.count <= 63 { return text }
        var slot = ""
        for scalar in text.lowercased().unicodeScalars {
            switch scalar {
            case "a"..."z", "0"..."9", "_": slot.unicodeScalars.append(scalar)
            case "-", ".": slot += "_"
            default: slot += "u" + Int(scalar.value).padded(4)
            }
        }
        return String(slot.prefix(63))
    }
}

/// PostgreSQL's identity of a database cluster, made by `initdb`; a decimal number of ten or more digits.
package struct SystemIdentifier: Sendable, Hashable, Codable, CustomStringConvertible {
    package let text: String

    private enum CodingKeys: String, CodingKey { case text }

    /// Nil when the text can't be a system identifier (HA-029).
    package init?(_ text: String) {
        guard text.utf8.count >= 10, text.utf8.allSatisfy({ (0x30...0x39).contains($0) }) else { return nil }
        self.text = text
    }

    package var description: String { text }
}

/// The store's version of one key, only good for compare-and-swap with the same store.
package struct KeyVersion: Sendable, Hashable, Codable, CustomStringConvertible {
    package let text: String

    private enum CodingKeys: String, CodingKey { case text }

    package init(_ text: String) { self.text = text }
    package init(_ number: Int64) { text = String(number) }
    package var number: Int64? { Int64(text) }
    package var description: String { text }
}

extension MemberName {
    /// As PostgreSQL shows it: an `application_name` has 63 bytes at most, and whole characters.
    package var shown: String {
        if text.utf8.count <= Self.longest { return text }
        var end = text.utf8.index(text.startIndex, offsetBy: Self.longest)
        while end.samePosition(in: text.unicodeScalars) == nil { end = text.utf8.index(before: end) }
        return String(text[..<end])
    }

    package static let longest = 63

    /// For sets of names as PostgreSQL compares them.
    package var folded: String { isLowerCase ? shown : shown.lowercased() }

    /// True only for plain ASCII without capitals. Nearly all names are like that, and this cheap test runs every second.
    package var isLowerCase: Bool { text.utf8.allSatisfy { $0 < 0x80 && !(0x41...0x5A).contains($0) } }
}
