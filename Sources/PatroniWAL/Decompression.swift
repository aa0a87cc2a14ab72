// Decompresses pglz and LZ4, the two methods that PostgreSQL uses for large values.

package enum Decompression {
    /// Decompresses pglz. Each control byte specifies whether each of the next eight items is a literal byte or a
    /// back-reference.
    package static func pglz(_ input: ArraySlice<UInt8>, size: Int) -> [UInt8]? {
        var input = input
        var output: [UInt8] = []
        output.reserveCapacity(size)
        while output.count < size, let control = input.popFirst() {
            for bit in 0..<8 where output.count < size {
                guard let first = input.popFirst() else { return nil }
                guard control >> UInt8(bit) & 1 == 1 else {
                    output.append(first)
                    continue
                }
                guard let second = input.popFirst() else { return nil }
                var length = Int(first & 0x0F) + 3
                let offset = Int(first & 0xF0) << 4 | Int(second)
                if length == 18 {
                    guard let more = input.popFirst() else { return nil }
                    length += Int(more)
                }
                guard appendBackReference(length: length, offset: offset, to: &output, sizeLimit: size) else {
                    return nil
                }
            }
        }
        return output.count == size ? output : nil
    }

    /// Decompresses an LZ4 block, in which literals and back-references alternate.
    package static func lz4(_ input: ArraySlice<UInt8>, size: Int) -> [UInt8]? {
        var input = input
        var output: [UInt8] = []
        output.reserveCapacity(size)
        func length(_ nibble: UInt8) -> Int? {
            var length = Int(nibble)
            guard nibble == 15 else { return length }
            while let more = input.popFirst() {
                length += Int(more)
                if more < 255 { return length }
            }
            return nil
        }
        while let token = input.popFirst() {
            guard let literal = length(token >> 4), literal <= min(input.count, size - output.count) else {
                return nil
            }
            output += input.prefix(literal)
            input = input.dropFirst(literal)
            // The last sequence contains only literals.
            guard let low = input.popFirst() else { break }
            guard let high = input.popFirst(), let match = length(token & 0x0F) else { return nil }
            guard
                appendBackReference(length: match + 4, offset: Int(low) | Int(high) << 8, to: &output, sizeLimit: size)
            else { return nil }
        }
        return output.count == size ? output : nil
    }

    /// Appends a back-reference, which can overlap the bytes that it appends. Returns false if the offset is invalid.
    private static func appendBackReference(length: Int, offset: Int, to output: inout [UInt8], sizeLimit size: Int)
        -> Bool
    {
        guard offset > 0, offset <= output.count else { return false }
        for _ in 0..<min(length, size - output.count) { output.append(output[output.count - offset]) }
        return true
    }
}
