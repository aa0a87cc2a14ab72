// Small steps with texts that several modules need, and that the standard library lacks.

extension BinaryInteger {
    /// The number with leading zeros up to `width` digits.
    package func padded(_ width: Int, radix: Int = 10, uppercase: Bool = false) -> String {
        let text = String(self, radix: radix, uppercase: uppercase)
        return String(repeating: "0", count: Swift.max(0, width - text.count)) + text
    }
}

extension BidirectionalCollection {
    /// As `drop(while:)`, from the other end.
    package func dropLast(while isDropped: (Element) -> Bool) -> SubSequence {
        self[..<(lastIndex { !isDropped($0) }.map(index(after:)) ?? startIndex)]
    }
}

extension String {
    /// For the path of a URL, in which a slash stays, or for its query.
    package func urlEscaped(keepingSlashes: Bool = true) -> String {
        var out = ""
        for byte in utf8 {
            switch byte {
            case 0x30...0x39, 0x41...0x5A, 0x61...0x7A, 0x2D, 0x2E, 0x5F, 0x7E: out.unicodeScalars.append(.init(byte))
            case UInt8(ascii: "/") where keepingSlashes: out += "/"
            default: out += "%" + byte.padded(2, radix: 16, uppercase: true)
            }
        }
        return out
    }
}

extension [String] {
    /// `a, b or c`.
    package func listed(_ word: String) -> String {
        count < 2 ? joined() : dropLast().joined(separator: ", ") + " \(word) " + (last ?? "")
    }
}
