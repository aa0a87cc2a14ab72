// String and collection helpers that several modules need and that the standard library lacks.

extension BinaryInteger {
    /// The number with leading zeros up to `width` digits.
    package func zeroPadded(_ width: Int, radix: Int = 10, uppercase: Bool = false) -> String {
        let text = String(self, radix: radix, uppercase: uppercase)
        return String(repeating: "0", count: Swift.max(0, width - text.count)) + text
    }
}

extension BidirectionalCollection {
    /// Like `drop(while:)`, but removes elements from the end.
    package func dropLast(while isDropped: (Element) -> Bool) -> SubSequence {
        self[..<(lastIndex { !isDropped($0) }.map(index(after:)) ?? startIndex)]
    }
}

extension String {
    /// The UTF-8 bytes, with only the ASCII letters converted to lower case.
    package var asciiLowercasedBytes: [UInt8] {
        utf8.map { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) ? $0 | 0x20 : $0 }
    }

    /// Percent-encodes the string. Keep slashes for a URL path, and encode them for a query.
    package func urlEscaped(keepingSlashes: Bool = true) -> String {
        var out = ""
        for byte in utf8 {
            switch byte {
            case 0x30...0x39, 0x41...0x5A, 0x61...0x7A, 0x2D, 0x2E, 0x5F, 0x7E: out.unicodeScalars.append(.init(byte))
            case UInt8(ascii: "/") where keepingSlashes: out += "/"
            default: out += "%" + byte.zeroPadded(2, radix: 16, uppercase: true)
            }
        }
        return out
    }
}

extension [String] {
    /// Joins the strings as in a sentence, such as `a, b or c`.
    package func joinedAsList(_ conjunction: String) -> String {
        count < 2 ? joined() : dropLast().joined(separator: ", ") + " \(conjunction) " + (last ?? "")
    }
}
