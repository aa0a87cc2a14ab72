// Converts stored values of built-in scalar types, such as numbers and dates, to text that PostgreSQL accepts as input.

import PatroniSupport
import PatroniWAL

/// Formats scalar values as text that PostgreSQL parses the same way under any session settings. The exception is
/// `money`, which requires `lc_monetary = 'C'`.
enum ScalarTextFormatter {
    /// Returns nil for other types and for malformed values.
    static func text(_ bytes: [UInt8], type: UInt32) -> String? {
        var cursor = ByteCursor(bytes)
        let text = text(&cursor, type: type)
        return cursor.hasOverrun ? nil : text
    }

    private static func text(_ cursor: inout ByteCursor, type: UInt32) -> String? {
        switch type {
        case 16: return cursor.next(UInt8.self) == 0 ? "false" : "true"
        case 20: return String(cursor.next(Int64.self))
        case 21: return String(cursor.next(Int16.self))
        case 23: return String(cursor.next(Int32.self))
        case 26: return String(cursor.next(UInt32.self))
        case 700: return floatText(Float(bitPattern: cursor.next(UInt32.self)))
        case 701: return floatText(Double(bitPattern: cursor.next(UInt64.self)))
        case 1700: return NumericTextFormatter.text(cursor.bytes)
        case 790:
            let cents = cursor.next(Int64.self)
            return (cents < 0 ? "-" : "") + "\(cents.magnitude / 100).\((cents.magnitude % 100).zeroPadded(2))"
        case 2950: return hexGroups(&cursor, byteCounts: [4, 2, 2, 2, 6], separator: "-")
        case 829, 774:
            return hexGroups(&cursor, byteCounts: Array(repeating: 1, count: type == 829 ? 6 : 8), separator: ":")
        case 869, 650: return networkAddress(&cursor)
        case 1082: return date(cursor.next(Int32.self))
        case 1083: return timeOfDay(cursor.next(Int64.self).magnitude)
        case 1266:
            // The zone is stored in seconds west of UTC.
            let (time, zone) = (cursor.next(Int64.self), cursor.next(Int32.self))
            return timeOfDay(time.magnitude) + (zone > 0 ? "-" : "+") + timeOfDay(UInt64(zone.magnitude) * 1_000_000)
        case 1114, 1184: return timestamp(cursor.next(Int64.self), zone: type == 1184 ? "+00" : "")
        case 1186:
            let time = cursor.next(Int64.self)
            let (days, months) = (cursor.next(Int32.self), cursor.next(Int32.self))
            // Reject extreme intervals, including infinity, because some PostgreSQL versions cannot parse them.
            guard time.magnitude < 1 << 62 else { return nil }
            return
                "\(months) mons \(days < 0 ? "" : "+")\(days) days \(time < 0 ? "-" : "+")\(timeOfDay(time.magnitude))"
        default: return nil
        }
    }

    private static func floatText(_ value: some BinaryFloatingPoint & LosslessStringConvertible) -> String {
        if value.isNaN { return "NaN" }
        return value.isInfinite ? (value < 0 ? "-Infinity" : "Infinity") : value.description
    }

    private static func hexGroups(_ cursor: inout ByteCursor, byteCounts sizes: [Int], separator: String) -> String {
        sizes.map { size in (0..<size).map { _ in cursor.next(UInt8.self).zeroPadded(2, radix: 16) }.joined() }
            .joined(separator: separator)
    }

    private static func networkAddress(_ cursor: inout ByteCursor) -> String? {
        let (family, bits) = (cursor.next(UInt8.self), cursor.next(UInt8.self))
        switch family {
        case 2: return (0..<4).map { _ in String(cursor.next(UInt8.self)) }.joined(separator: ".") + "/\(bits)"
        case 3: return hexGroups(&cursor, byteCounts: Array(repeating: 2, count: 8), separator: ":") + "/\(bits)"
        default: return nil
        }
    }

    private static func date(_ days: Int32) -> String {
        days == .max ? "infinity" : days == .min ? "-infinity" : dateText(daysSince2000: Int64(days), timeSuffix: "")
    }

    private static func timestamp(_ time: Int64, zone: String) -> String {
        if time == .max { return "infinity" }
        if time == .min { return "-infinity" }
        let length = 86_400_000_000 as Int64
        let (days, rest) = time.quotientAndRemainder(dividingBy: length)
        return dateText(
            daysSince2000: rest < 0 ? days - 1 : days,
            timeSuffix: " " + timeOfDay((rest < 0 ? rest + length : rest).magnitude) + zone)
    }

    /// Formats a date given in days since 2000-01-01. The calendar repeats every 400 years, so any date can be mapped
    /// into the range of `WallTime`.
    private static func dateText(daysSince2000 days: Int64, timeSuffix: String) -> String {
        let (cycles, rest) = days.quotientAndRemainder(dividingBy: 146_097)
        let parts = WallTime(secondsSince1970: rest * 86400 + 946_684_800).calendarParts()
        let year = parts.year + Int(cycles) * 400
        return
            "\((year > 0 ? year : 1 - year).zeroPadded(4))-\(parts.month.zeroPadded(2))-\(parts.day.zeroPadded(2))\(timeSuffix)"
            + (year > 0 ? "" : " BC")
    }

    private static func timeOfDay(_ microseconds: UInt64) -> String {
        let (seconds, rest) = microseconds.quotientAndRemainder(dividingBy: 1_000_000)
        let clock =
            "\((seconds / 3600).zeroPadded(2)):\((seconds / 60 % 60).zeroPadded(2)):\((seconds % 60).zeroPadded(2))"
        return rest == 0 ? clock : clock + "." + rest.zeroPadded(6)
    }
}

/// Formats `numeric` values, which are stored as groups of four decimal digits.
enum NumericTextFormatter {
    static func text(_ bytes: [UInt8]) -> String? {
        var cursor = ByteCursor(bytes)
        let header = cursor.next(UInt16.self)
        var (isNegative, scale, weight): (Bool, Int, Int)
        switch header & 0xC000 {
        case 0xC000:
            return header & 0xF000 == 0xF000 ? "-Infinity" : header & 0xF000 == 0xD000 ? "Infinity" : "NaN"
        case 0x8000:
            isNegative = header & 0x2000 != 0
            scale = Int(header & 0x1F80) >> 7
            weight = Int(header & 0x003F) - (header & 0x0040 != 0 ? 64 : 0)
        default:
            isNegative = header & 0x4000 != 0
            scale = Int(header & 0x3FFF)
            weight = Int(cursor.next(Int16.self))
        }
        var groups: [Int] = []
        while cursor.remaining >= 2 { groups.append(Int(cursor.next(Int16.self))) }
        func group(_ index: Int) -> String {
            (groups.indices.contains(index) ? groups[index] : 0).zeroPadded(4)
        }
        let digits = weight < 0 ? "" : (0...weight).map(group).joined().drop { $0 == "0" }
        let whole = digits.isEmpty ? "0" : String(digits)
        var fraction = ""
        var index = weight + 1
        while fraction.utf8.count < scale {
            fraction += group(index)
            index += 1
        }
        let text = (isNegative ? "-" : "") + whole + (scale > 0 ? "." + fraction.prefix(scale) : "")
        return cursor.hasOverrun ? nil : text
    }
}
