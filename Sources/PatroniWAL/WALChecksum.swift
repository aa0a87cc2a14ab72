// The checksum of WAL records and of pg_control: Castagnoli's polynomial, reflected, eight bytes at a time.

package struct WALChecksum {
    private var state = ~UInt32(0)

    var value: UInt32 { ~state }

    /// The checksum of the first `count` bytes.
    package static func of(_ bytes: [UInt8], count: Int) -> UInt32 {
        var sum = WALChecksum()
        sum.add(bytes, 0..<count)
        return sum.value
    }

    /// For each of eight positions what a byte there does to the checksum.
    private static let table: [UInt32] = {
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
        bytes.withUnsafeBytes { bytes in
            Self.table.withUnsafeBufferPointer { table in
                var position = range.lowerBound
                while position + 8 <= range.upperBound {
                    let word = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: position, as: UInt64.self))
                    let mixed = word ^ UInt64(state)
                    var next: UInt32 = 0
                    for place in 0..<8 { next ^= table[(7 - place) * 256 + Int(mixed >> (8 * UInt64(place)) & 0xFF)] }
                    state = next
                    position += 8
                }
                while position < range.upperBound {
                    state = state >> 8 ^ table[Int((state ^ UInt32(bytes[position])) & 0xFF)]
                    position += 1
                }
            }
        }
        self.state = state
    }
}
