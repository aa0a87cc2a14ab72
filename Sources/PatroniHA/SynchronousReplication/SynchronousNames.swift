// Parses and formats the `synchronous_standby_names` setting.

import PatroniClusterModel
import PatroniSupport

/// A parsed value of `synchronous_standby_names` (HA-187).
package struct SynchronousNames: Sendable, Hashable, Codable {
    package enum Method: Sendable, Hashable, Codable {
        /// Priority-based selection: the first connected standbys in the list.
        case first
        case any

        private enum CodingKeys: String, CodingKey { case first, any }
    }

    package var method: Method
    /// The number of standbys that a commit waits for.
    package var requiredConfirmations: Int
    /// The listed names, excluding `*`.
    package var names: [MemberName]
    /// Whether the list contains `*`, which matches any connected standby.
    package var hasWildcard: Bool

    private enum CodingKeys: String, CodingKey {
        case method, requiredConfirmations = "count", names, hasWildcard = "hasAnybody"
    }

    init(_ method: Method, _ requiredConfirmations: Int, _ names: [MemberName], hasWildcard: Bool = false) {
        self.method = method
        self.requiredConfirmations = requiredConfirmations
        self.names = names
        self.hasWildcard = hasWildcard
    }

    /// Commits wait for no standby.
    package static let noStandby = SynchronousNames(.first, 0, [])
    /// Commits wait for any one replication client. Patroni 4.1 and older releases use this value in strict mode (HA-188).
    package static let anyStandby = SynchronousNames(.first, 1, [], hasWildcard: true)

    /// Returns a value that blocks commits, because no standby matches it (NEXT-060).
    package static func placeholder(_ method: Method = .first) -> SynchronousNames {
        SynchronousNames(method, 1, [.strictModePlaceholder])
    }

    /// Returns the value for a primary that has no synchronous standby. In strict mode, commits still wait (HA-188).
    package static func withoutStandby(_ settings: ClusterSettings, _ method: Method = .first) -> SynchronousNames {
        guard settings.isSynchronousModeStrict else { return .noStandby }
        return settings.usesWildcardInStrictMode
            ? SynchronousNames(method, 1, [], hasWildcard: true) : .placeholder(method)
    }

    package var isPlaceholder: Bool { names == [.strictModePlaceholder] }

    /// Whether commits wait for specific members, and for no other client.
    var listsOnlyMembers: Bool { !names.isEmpty && !hasWildcard && !isPlaceholder }

    /// The matching value of `synchronized_standby_slots`, or nil if commits wait for no standby (NEXT-050, NEXT-052).
    package var slotList: String? { names.isEmpty ? nil : names.sorted().map(\.slotName).joined(separator: ",") }

    /// Returns a value that makes commits wait for all of these standbys.
    package static func waitingForAll(of names: [MemberName]) -> SynchronousNames {
        SynchronousNames(.first, names.count, names.sorted())
    }

    /// Returns a value that makes commits wait for any `count` of these standbys, whichever are fastest.
    package static func any(_ count: Int, of names: [MemberName]) -> SynchronousNames {
        SynchronousNames(.any, count, names.sorted())
    }
    /// Returns a value that makes commits wait for the first `count` of these standbys that are connected.
    package static func first(_ count: Int, of names: [MemberName]) -> SynchronousNames {
        SynchronousNames(.first, count, names.sorted())
    }

    /// Whether every commit waits for this standby.
    package func waitsFor(_ name: MemberName) -> Bool {
        !hasWildcard && requiredConfirmations >= names.count && names.contains { $0.matches(name) }
    }

    /// Whether both values have the same effect. The order and case of the standby names are ignored.
    package func isEquivalent(to other: SynchronousNames) -> Bool {
        requiredConfirmations == other.requiredConfirmations && method == other.method
            && hasWildcard == other.hasWildcard
            && (names == other.names
                || Set(names.map(\.lowercasedApplicationName)) == Set(other.names.map(\.lowercasedApplicationName)))
    }

    /// Returns this value with one more required confirmation for each impostor (a non-member client that streams under
    /// a member's name). PostgreSQL counts an impostor's confirmation as the member's, so the extra one keeps the
    /// number of real confirmations unchanged.
    func addingConfirmations(forImpostors: [MemberName]) -> SynchronousNames {
        adjustingRequiredConfirmations(forImpostors: forImpostors, by: 1)
    }

    /// Returns this value with one less required confirmation for each impostor (a non-member client that streams under
    /// a member's name). The result counts only the confirmations that must come from real members.
    func subtractingConfirmations(forImpostors: [MemberName]) -> SynchronousNames {
        adjustingRequiredConfirmations(forImpostors: forImpostors, by: -1)
    }

    private func adjustingRequiredConfirmations(forImpostors impostors: [MemberName], by weight: Int)
        -> SynchronousNames
    {
        if impostors.isEmpty || names.isEmpty { return self }
        var result = self
        result.requiredConfirmations = max(
            0, requiredConfirmations + weight * impostors.count { impostor in names.contains { $0.matches(impostor) } })
        return result
    }

    /// The value of the setting, or nil if commits wait for no standby.
    package var settingValue: String? {
        let list = names.map { Self.quotedIfNeeded($0.applicationName) } + (hasWildcard ? ["*"] : [])
        guard let first = list.first else { return nil }
        if list.count == 1, requiredConfirmations == 1, method == .first { return first }
        return "\(method == .any ? "ANY " : "")\(requiredConfirmations) (\(list.joined(separator: ",")))"
    }

    private static func needsNoQuoting(_ name: String) -> Bool {
        let letters = name.utf8.map { UInt8(ascii: "A")...UInt8(ascii: "Z") ~= $0 & ~0x20 || $0 == UInt8(ascii: "_") }
        guard letters.first == true, !["first", "any"].contains(name.lowercased()) else { return false }
        return zip(name.utf8, letters).allSatisfy { character, isLetter in
            isLetter || UInt8(ascii: "0")...UInt8(ascii: "9") ~= character || character == UInt8(ascii: "$")
        }
    }

    private static func quotedIfNeeded(_ name: String) -> String {
        needsNoQuoting(name) ? name : name.doubleQuoted
    }
}

extension SynchronousNames {
    /// Parses the setting as PostgreSQL does. Returns nil if PostgreSQL would reject it.
    package init?(parsing settingValue: String) {
        guard var tokens = Self.tokens(settingValue)?[...] else { return nil }
        guard !tokens.isEmpty else {
            self = .noStandby
            return
        }
        var method = Method.first
        var count: Int?
        if tokens.last == .closeParenthesis {
            tokens.removeLast()
            if case .word(let word)? = tokens.first, ["first", "any"].contains(word.lowercased()) {
                method = word.lowercased() == "any" ? .any : .first
                tokens.removeFirst()
            }
            guard case .word(let digits)? = tokens.popFirst(), let number = Int(digits), number > 0,
                tokens.popFirst() == .openParenthesis
            else { return nil }
            count = number
        }
        var names: [MemberName] = []
        var hasWildcard = false
        for (index, token) in tokens.enumerated() {
            switch (token, index % 2) {
            case (.word("*"), 0): hasWildcard = true
            case (.word(let name), 0), (.quoted(let name), 0): names.append(MemberName(name))
            case (.comma, 1): break
            default: return nil
            }
        }
        guard tokens.count % 2 == 1 else { return nil }
        self.init(method, count ?? 1, names, hasWildcard: hasWildcard)
    }

    private enum Token: Equatable {
        case word(String)
        case quoted(String)
        case comma
        case openParenthesis
        case closeParenthesis
    }

    private static func tokens(_ text: String) -> [Token]? {
        var tokens: [Token] = []
        var rest = text.unicodeScalars[...]
        while let scalar = rest.first {
            switch scalar {
            case ",": tokens.append(.comma)
            case "(": tokens.append(.openParenthesis)
            case ")": tokens.append(.closeParenthesis)
            case "*": tokens.append(.word("*"))
            case "\"":
                rest.removeFirst()
                guard let name = takeQuotedName(from: &rest) else { return nil }
                tokens.append(.quoted(name))
                continue
            case _ where scalar.isASCII && scalar.properties.isWhitespace: break
            default:
                let word = rest.prefix {
                    !$0.isASCII || $0 == "_" || $0 == "$" || $0.properties.isAlphabetic || ("0"..."9").contains($0)
                }
                guard !word.isEmpty else { return nil }
                tokens.append(.word(String(String.UnicodeScalarView(word))))
                rest = rest[word.endIndex...]
                continue
            }
            rest.removeFirst()
        }
        return tokens
    }

    /// Consumes the text up to and including the closing quote. A doubled quote is an escaped quote.
    private static func takeQuotedName(from rest: inout Substring.UnicodeScalarView) -> String? {
        var name = String.UnicodeScalarView()
        while let scalar = rest.popFirst() {
            if scalar == "\"" {
                guard rest.first == "\"" else { return String(name) }
                rest.removeFirst()
            }
            name.append(scalar)
        }
        return nil
    }
}

/// The source of the `synchronous_standby_names` value (CFG-251).
package enum SynchronousStandbyNamesSource: Sendable, Hashable {
    /// Synchronous mode is off, so the operator's configured value applies.
    case configuredByOperator
    /// The agent manages the value. It is nil if there is currently no synchronous standby.
    case managedByAgent(String?)

    /// Whether the agent manages the value and commits wait for a standby.
    package var requiresStandby: Bool { if case .managedByAgent(let names?) = self { !names.isEmpty } else { false } }
}
