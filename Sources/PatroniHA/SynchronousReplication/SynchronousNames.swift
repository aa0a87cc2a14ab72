// `synchronous_standby_names`, the standbys that commits wait for: reading and writing the setting.

import PatroniClusterModel
import PatroniSupport

/// One value of the setting (HA-187).
package struct SynchronousNames: Sendable, Hashable, Codable {
    package enum Method: Sendable, Hashable, Codable {
        /// The first ones of the list that are connected.
        case first
        case any

        private enum CodingKeys: String, CodingKey { case first, any }
    }

    package var method: Method
    /// How many of them a commit waits for.
    package var count: Int
    /// Without `*`.
    package var names: [MemberName]
    /// The list has `*`: any connected standby counts.
    package var hasAnybody: Bool

    private enum CodingKeys: String, CodingKey { case method, count, names, hasAnybody }

    init(_ method: Method, _ count: Int, _ names: [MemberName], hasAnybody: Bool = false) {
        self.method = method
        self.count = count
        self.names = names
        self.hasAnybody = hasAnybody
    }

    /// Commits wait for no standby.
    package static let nobody = SynchronousNames(.first, 0, [])
    /// Commits wait for any one standby, whichever comes (HA-188).
    package static let anybody = anybody(.first)
    static func anybody(_ method: Method) -> SynchronousNames { SynchronousNames(method, 1, [], hasAnybody: true) }
    /// Commits wait for every one of these.
    package static func all(_ names: [MemberName]) -> SynchronousNames {
        SynchronousNames(.first, names.count, names.sorted())
    }

    /// Commits wait for `count` of these, whichever are fastest.
    package static func any(_ count: Int, of names: [MemberName]) -> SynchronousNames {
        SynchronousNames(.any, count, names.sorted())
    }
    /// Commits wait for `count` of these, the first of the list that are connected.
    package static func first(_ count: Int, of names: [MemberName]) -> SynchronousNames {
        SynchronousNames(.first, count, names.sorted())
    }

    /// Does every commit wait for this standby?
    package func waitsFor(_ name: MemberName) -> Bool {
        !hasAnybody && count >= names.count && names.contains { $0.matches(name) }
    }

    /// The same in effect: order and case of the names don't matter where commits wait for all of them.
    package func means(_ other: SynchronousNames) -> Bool {
        count == other.count && method == other.method && hasAnybody == other.hasAnybody
            && (names == other.names || Set(names.map(\.folded)) == Set(other.names.map(\.folded)))
    }

    /// PostgreSQL knows standbys by their names alone: another program that streams under a member's name confirms commits like
    /// the member. For each such stranger one more confirmation is required, so that as many members as before confirm.
    func with(_ strangers: [MemberName]) -> SynchronousNames { counting(strangers, 1) }

    /// The part of the promise that holds for members alone while `strangers` may confirm commits, too.
    func without(_ strangers: [MemberName]) -> SynchronousNames { counting(strangers, -1) }

    private func counting(_ strangers: [MemberName], _ weight: Int) -> SynchronousNames {
        if strangers.isEmpty || names.isEmpty { return self }
        var result = self
        result.count = max(0, count + weight * strangers.count { stranger in names.contains { $0.matches(stranger) } })
        return result
    }

    /// The setting's text; nil when commits wait for no standby.
    package var text: String? {
        let list = names.map { Self.quoted($0.shown) } + (hasAnybody ? ["*"] : [])
        guard let first = list.first else { return nil }
        if list.count == 1, count == 1, method == .first { return first }
        return "\(method == .any ? "ANY " : "")\(count) (\(list.joined(separator: ",")))"
    }

    private static func isPlain(_ name: String) -> Bool {
        let letters = name.utf8.map { UInt8(ascii: "A")...UInt8(ascii: "Z") ~= $0 & ~0x20 || $0 == UInt8(ascii: "_") }
        guard letters.first == true, !["first", "any"].contains(name.lowercased()) else { return false }
        return zip(name.utf8, letters).allSatisfy { character, isLetter in
            isLetter || UInt8(ascii: "0")...UInt8(ascii: "9") ~= character || character == UInt8(ascii: "$")
        }
    }

    private static func quoted(_ name: String) -> String {
        isPlain(name) ? name : name.doubleQuoted
    }
}

extension SynchronousNames {
    /// Parses the setting as PostgreSQL does; nil for text that it would refuse.
    package init?(parsing text: String) {
        guard var tokens = Self.tokens(text)?[...] else { return nil }
        guard !tokens.isEmpty else {
            self = .nobody
            return
        }
        var method = Method.first
        var count: Int?
        if tokens.last == .close {
            tokens.removeLast()
            if case .word(let word)? = tokens.first, ["first", "any"].contains(word.lowercased()) {
                method = word.lowercased() == "any" ? .any : .first
                tokens.removeFirst()
            }
            guard case .word(let digits)? = tokens.popFirst(), let number = Int(digits), number > 0,
                tokens.popFirst() == .open
            else { return nil }
            count = number
        }
        var names: [MemberName] = []
        var hasAnybody = false
        for (index, token) in tokens.enumerated() {
            switch (token, index % 2) {
            case (.word("*"), 0): hasAnybody = true
            case (.word(let name), 0), (.quoted(let name), 0): names.append(MemberName(name))
            case (.comma, 1): break
            default: return nil
            }
        }
        guard tokens.count % 2 == 1 else { return nil }
        self.init(method, count ?? 1, names, hasAnybody: hasAnybody)
    }

    private enum Token: Equatable {
        case word(String)
        case quoted(String)
        case comma
        case open
        case close
    }

    private static func tokens(_ text: String) -> [Token]? {
        var tokens: [Token] = []
        var rest = text.unicodeScalars[...]
        while let scalar = rest.first {
            switch scalar {
            case ",": tokens.append(.comma)
            case "(": tokens.append(.open)
            case ")": tokens.append(.close)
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

    /// Consumes the text up to and including the closing quote. Two quotes stand for one.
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

/// What decides about `synchronous_standby_names` (CFG-251).
package enum SynchronousStandbyNames: Sendable, Hashable {
    /// The operator: not in synchronous mode.
    case configured
    /// Synchronous mode; nil: none are synchronous at the moment.
    case managed(String?)

    /// Synchronous mode, and commits wait.
    package var isSomebody: Bool { if case .managed(let names?) = self { !names.isEmpty } else { false } }
}
