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
    func hexDecodedBytes(_ name: String) -> [UInt8]? {
        guard let digits = self[name]?.map(\.hexDigitValue), digits.count.isMultiple(of: 2) else { return nil }
        var bytes: [UInt8] = []
        for index in stride(from: 0, to: digits.count, by: 2) {
            guard let high = digits[index], let low = digits[index + 1] else { return nil }
            bytes.append(UInt8(high << 4 | low))
        }
        return bytes
    }

    /// Decodes a column produced by ``epochMicrosecondsSQL(_:)``.
    package func time(_ name: String) -> WallTime? { int(name).map { WallTime(microseconds: $0) } }

    /// Returns SQL that converts a timestamptz to microseconds since 1970, independent of the time zone and date style.
    package static func epochMicrosecondsSQL(_ expression: String) -> String {
        "(pg_catalog.date_part('epoch', \(expression)) * 1000000)::bigint"
    }
}
