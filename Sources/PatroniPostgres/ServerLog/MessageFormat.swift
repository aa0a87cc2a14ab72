// Matches a log message against the printf format that produced it.

/// A format in PostgreSQL's syntax. Three additional conversions stand for `%s`: see ``Argument``.
struct MessageFormat: Sendable {
    enum Argument: Sendable {
        /// `%d`, `%X` and similar conversions.
        case number
        /// `%s` or `%m`: any text.
        case text
        /// `%N`: the name of an object, such as a replication slot.
        case name
        /// `%H`: text that often is a value or a password.
        case hidden
        /// `%V`: the version string of the server.
        case version
    }

    /// The texts around the arguments. There is one more than there are arguments.
    private(set) var literals: [[UInt8]] = [[]]
    /// `position` identifies an argument in all translations, which can reorder them. It is zero for `%m`.
    private(set) var arguments: [(position: Int, kind: Argument)] = []

    init(_ format: some Collection<UInt8>) {
        var (rest, count) = (Array(format)[...], 0)
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%"), rest.first != byte else {
                if byte == UInt8(ascii: "%") { rest.removeFirst() }
                literals[literals.count - 1].append(byte)
                continue
            }
            let modifiers = rest.prefix { "0123456789$.lz".utf8.contains($0) }
            rest = rest.dropFirst(modifiers.count)
            let conversion = Unicode.Scalar(rest.popFirst() ?? 0)
            if conversion != "m" { count += 1 }
            let explicit = modifiers.firstIndex(of: UInt8(ascii: "$"))
                .flatMap { Int(String(decoding: modifiers[..<$0], as: UTF8.self)) }
            arguments.append((conversion == "m" ? 0 : explicit ?? count, Self.kinds[conversion] ?? .number))
            literals.append([])
        }
    }

    private static let kinds: [Unicode.Scalar: Argument] = [
        "s": .text, "m": .text, "N": .name, "H": .hidden, "V": .version,
    ]

    /// Returns the arguments by position, or nil if the whole message does not have this format.
    func match(_ message: [UInt8]) -> [Int: String]? {
        guard message.starts(with: literals[0]) else { return nil }
        var rest = message.dropFirst(literals[0].count)
        var values: [Int: String] = [:]
        for (index, argument) in arguments.enumerated() {
            let literal = literals[index + 1]
            let end =
                index == arguments.count - 1
                ? rest.endIndex - literal.count : rest.indices.first { rest[$0...].starts(with: literal) } ?? -1
            guard end >= rest.startIndex, rest[end...].starts(with: literal) else { return nil }
            values[argument.position] = String(decoding: rest[..<end], as: UTF8.self)
            rest = rest[(end + literal.count)...]
        }
        return rest.isEmpty ? values : nil
    }

    /// Builds the message. Returns nil if `show` returns nil for an argument.
    func text(with values: [Int: String], show: (String, Argument) -> String?) -> String? {
        var text = String(decoding: literals[0], as: UTF8.self)
        for (argument, literal) in zip(arguments, literals.dropFirst()) {
            guard let shown = show(values[argument.position] ?? "", argument.kind) else { return nil }
            text += shown + String(decoding: literal, as: UTF8.self)
        }
        return text
    }
}
