// Typed wrappers for identifiers that would otherwise be plain strings.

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

    /// The name of this member's replication slot. PostgreSQL allows up to 63 lowercase letters, digits and
    /// underscores, so other characters are replaced (DCS-044).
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
            default: slot += "u" + Int(scalar.value).zeroPadded(4)
            }
        }
        return String(slot.prefix(63))
    }
}

/// The system identifier that `initdb` assigns to a database cluster: a decimal number with at least ten digits.
package struct SystemIdentifier: Sendable, Hashable, Codable, CustomStringConvertible {
    package let text: String

    private enum CodingKeys: String, CodingKey { case text }

    /// Returns nil if the text is not a valid system identifier (HA-029).
    package init?(_ text: String) {
        guard text.utf8.count >= 10, text.utf8.allSatisfy({ (0x30...0x39).contains($0) }) else { return nil }
        self.text = text
    }

    package var description: String { text }
}

/// The version of one DCS key. It is only meaningful for compare-and-swap on the same DCS.
package struct KeyVersion: Sendable, Hashable, Codable, CustomStringConvertible {
    package let text: String

    private enum CodingKeys: String, CodingKey { case text }

    package init(_ text: String) { self.text = text }
    package init(_ number: Int64) { text = String(number) }
    package var number: Int64? { Int64(text) }
    package var description: String { text }
}

extension MemberName {
    /// The `application_name` of this member's WAL receiver. PostgreSQL replaces bytes outside printable ASCII, in a way
    /// that depends on its version, so such characters are spelled as in ``slotName``.
    package var asciiName: String {
        if text.utf8.allSatisfy({ (0x20...0x7E).contains($0) }) { return text }
        return text.unicodeScalars.map { (" "..."~").contains($0) ? String($0) : "u" + Int($0.value).zeroPadded(4) }
            .joined()
    }

    /// The name as PostgreSQL shows it in `application_name`: ``asciiName``, truncated to 63 bytes.
    package var applicationName: String {
        let name = asciiName
        return name.utf8.count <= Self.maximumApplicationNameLength
            ? name : String(name.prefix(Self.maximumApplicationNameLength))
    }

    package static let maximumApplicationNameLength = 63

    /// The name in lowercase and truncated to 63 bytes, for comparing names the way PostgreSQL compares
    /// `application_name`.
    package var lowercasedApplicationName: String { isLowercaseASCII ? applicationName : applicationName.lowercased() }

    /// Whether the name is printable ASCII and has no uppercase letters. This is true for nearly all names, so a name comparison
    /// that runs every second can usually skip case conversion.
    package var isLowercaseASCII: Bool {
        text.utf8.allSatisfy { (0x20...0x7E).contains($0) && !(0x41...0x5A).contains($0) }
    }
}
