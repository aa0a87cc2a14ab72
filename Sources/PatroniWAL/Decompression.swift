// The two ways in which PostgreSQL compresses large values.

package enum Decompression {
    /// PostgreSQL's own: a byte tells for each of the eight items behind it whether that is a byte or a repetition.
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
                guard repeated(length, from: offset, in: &output, size) else { return nil }
            }
        }
        return output.count == size ? output : nil
    }

    /// A block as LZ4 makes it: literal bytes and repetitions in turn.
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
            // The last item is bytes alone.
            guard let low = input.popFirst() else { break }
            guard let high = input.popFirst(), let match = length(token & 0x0F) else { return nil }
            guard repeated(match + 4, from: Int(low) | Int(high) << 8, in: &output, size) else { return nil }
        }
        return output.count == size ? output : nil
    }

    /// The repetition may reach into what it adds.
    private static func repeated(_ length: Int, from offset: Int, in output: inout [UInt8], _ size: Int) -> Bool {
        guard offset > 0, offset <= output.count else { return false }
        for _ in 0..<min(length, size - output.count) { output.append(output[output.count - offset]) }
        return true
    }
}
