// A query result row in text format, with typed accessors.

import PatroniClusterModel
import PatroniSupport

/// One row of a result.
package struct SQLRow: Sendable, Hashable {
    /// The column names, in order.
    package let columns: [String]
    package let values: [String?]

    /// The value at `index`, or nil if it is NULL or the column does not exist.
    package subscript(index: Int) -> String? { values.indices.contains(index) ? values[index] : nil }

    /// The value in the named column, or nil if it is NULL or the column does not exist.
    package subscript(name: String) -> String? { columns.firstIndex(of: name).flatMap { values[$0] } }

    package func int(_ name: String) -> Int64? { self[name].flatMap { Int64($0) } }
    package func lsn(_ name: String) -> LSN? { self[name].flatMap { LSN($0) } }
    package func bool(_ name: String) -> Bool { self[name] == "t" }

    /// Decodes a column produced by `encode(…, 'hex')`. Returns nil if the value is not hexadecimal.
    package func hexDecodedBytes(_ name: String) -> [UInt8]? {
        guard var text = self[name], text.utf8.count.isMultiple(of: 2) else { return nil }
        var isValid = true
        // Columns have megabytes, so the loop avoids `Character` and generic iteration.
        let bytes = text.withUTF8 { digits in
            [UInt8](unsafeUninitializedCapacity: digits.count / 2) { buffer, count in
                guard let input = digits.baseAddress, let output = buffer.baseAddress else { return }
                let total = digits.count / 2
                while count < total {
                    let (high, low) = (Self.hexValue(input[2 * count]), Self.hexValue(input[2 * count + 1]))
                    if high > 15 || low > 15 { isValid = false }
                    output[count] = high &* 16 &+ low
                    count += 1
                }
            }
        }
        return isValid ? bytes : nil
    }

    /// Returns a value above 15 if the byte is not a hexadecimal digit.
    private static func hexValue(_ digit: UInt8) -> UInt8 {
        if digit >= 0x30, digit <= 0x39 { return digit - 0x30 }
        let letter = digit | 0x20
        return letter >= 0x61 && letter <= 0x66 ? letter - 0x57 : 16
    }

    /// Decodes a column produced by ``epochMicrosecondsSQL(_:)``.
    package func time(_ name: String) -> WallTime? { int(name).map { WallTime(microseconds: $0) } }

    /// Returns SQL that converts a timestamptz to microseconds since 1970, independent of the time zone and date style.
    package static func epochMicrosecondsSQL(_ expression: String) -> String {
        "(pg_catalog.date_part('epoch', \(expression)) * 1000000)::bigint"
    }
}
