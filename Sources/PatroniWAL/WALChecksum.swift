// CRC-32C, the checksum of WAL records and pg_control, computed eight bytes at a time.

package struct WALChecksum {
    private var state = ~UInt32(0)

    var value: UInt32 { ~state }

    /// Returns the checksum of the first `count` bytes.
    package static func of(_ bytes: [UInt8], count: Int) -> UInt32 {
        var sum = WALChecksum()
        sum.add(bytes, 0..<count)
        return sum.value
    }

    /// The slicing-by-8 lookup tables, with 256 entries for each of eight byte positions.
    private static let crcLookupTable: [UInt32] = {
        var table = (0..<256).map { (index: UInt32) -> UInt32 in
            (0..<8).reduce(index) { (value: UInt32, _) -> UInt32 in
                value & 1 == 1 ? value >> 1 ^ 0x82F6_3B78 : value >> 1
            }
        }
        for index in 256..<2048 {
            let before = table[index - 256]
            table.append(before >> 8 ^ table[Int(before & 0xFF)])
        }
        return table
    }()

    mutating func add(_ bytes: [UInt8], _ range: Range<Int>) {
        var state = state
        bytes[range].withUnsafeBufferPointer { bytes in
            Self.crcLookupTable.withUnsafeBufferPointer { table in
                guard let table = table.baseAddress, var next = bytes.baseAddress else { return }
                var remaining = bytes.count
                while remaining >= 8 {
                    let (low, high) = (state & 0xFFFF, state &>> 16)
                    state = table[1792 + Int(low & 0xFF) ^ Int(next[0])] ^ table[1536 + Int(low &>> 8) ^ Int(next[1])]
                    state ^= table[1280 + Int(high & 0xFF) ^ Int(next[2])]
                    state ^= table[1024 + Int(high &>> 8) ^ Int(next[3])]
                    state ^= table[768 + Int(next[4])] ^ table[512 + Int(next[5])]
                    state ^= table[256 + Int(next[6])] ^ table[Int(next[7])]
                    (next, remaining) = (next + 8, remaining - 8)
                }
                while remaining > 0 {
                    state = state &>> 8 ^ table[Int(state & 0xFF) ^ Int(next[0])]
                    (next, remaining) = (next + 1, remaining - 1)
                }
            }
        }
        self.state = state
    }
}
