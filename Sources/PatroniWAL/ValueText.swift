// Values as SQL writes them.

import PatroniCore

extension ValueType {
    /// The value as it can stand in a statement; nil: this type's values are not read here.
    func text(_ bytes: [UInt8]) -> String? {
        var cursor = ByteCursor(bytes)
        if !labels.isEmpty { return labels[cursor.next(UInt32.self)].map(Self.quoted) }
        if length > 0, bytes.count != length { return nil }
        switch number {
        case 16: return bytes[0] == 0 ? "false" : "true"
        case 20: return String(cursor.next(Int64.self))
        case 21: return String(cursor.next(Int16.self))
        case 23: return String(cursor.next(Int32.self))
        case 26, 28, 24, 2202...2206: return String(cursor.next(UInt32.self))
        case 700: return Self.floating(Float(bitPattern: cursor.next(UInt32.self)))
        case 701: return Self.floating(Double(bitPattern: cursor.next(UInt64.self)))
        case 1700: return NumericText.text(bytes)
        // Texts: bytea last, which is written as digits.
        case 25, 1042, 1043, 114, 142: return Self.quoted(String(decoding: bytes, as: UTF8.self))
        case 18, 19: return Self.quoted(String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self))
        case 17: return "'\\x" + Self.digits(bytes) + "'"
        case 2950: return Self.uuid(bytes)
        case 1082: return Self.date(Int64(cursor.next(Int32.self)))
        case 1083: return "'" + Self.clock(cursor.next(Int64.self)) + "'"
        case 1114: return Self.timestamp(cursor.next(Int64.self), zone: "")
        case 1184: return Self.timestamp(cursor.next(Int64.self), zone: "+00")
        case 1186:
            let time = cursor.next(Int64.self)
            let (days, months) = (cursor.next(Int32.self), cursor.next(Int32.self))
            return "'\(months) mons \(days) days \(time) microseconds'"
        case 3802: return BinaryJSON.text(bytes).map(Self.quoted)
        default: return nil
        }
    }

    /// With backslashes as `standard_conforming_strings` has them, whatever it is set to.
    static func quoted(_ text: String) -> String {
        let doubled = text.replacing("'", with: "''")
        return text.contains("\\") ? "E'" + doubled.replacing("\\", with: "\\\\") + "'" : "'" + doubled + "'"
    }

    private static func floating(_ value: some BinaryFloatingPoint & LosslessStringConvertible) -> String {
        if value.isNaN { return "'NaN'" }
        if value.isInfinite { return value < 0 ? "'-Infinity'" : "'Infinity'" }
        return "\(value)"
    }

    private static func digits(_ bytes: some Sequence<UInt8>) -> String {
        let digits = Array("0123456789abcdef".utf8)
        return String(decoding: bytes.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }, as: UTF8.self)
    }

    private static func uuid(_ bytes: [UInt8]) -> String {
        let parts = [0..<4, 4..<6, 6..<8, 8..<10, 10..<16].map { digits(bytes[$0]) }
        return "'" + parts.joined(separator: "-") + "'"
    }

    // MARK: dates; PostgreSQL counts from the year 2000

    private static let epoch: Int64 = 946_684_800

    private static func date(_ days: Int64) -> String {
        if days == Int64(Int32.max) { return "'infinity'" }
        if days == Int64(Int32.min) { return "'-infinity'" }
        return "'" + day(WallTime(secondsSince1970: days * 86400 + epoch).parts(), "") + "'"
    }

    /// There is no year 0: the one before the first is 1 BC.
    private static func day(_ parts: CalendarParts, _ clock: String) -> String {
        let year = parts.year > 0 ? parts.year : 1 - parts.year
        return "\(year.padded(4))-\(parts.month.padded(2))-\(parts.day.padded(2))\(clock)"
            + (parts.year > 0 ? "" : " BC")
    }

    private static func clock(_ time: Int64) -> String {
        let (seconds, rest) = (Int(time / 1_000_000), Int(time % 1_000_000))
        let clock = "\((seconds / 3600).padded(2)):\((seconds / 60 % 60).padded(2)):\((seconds % 60).padded(2))"
        return rest == 0 ? clock : clock + "." + rest.padded(6)
    }

    private static func timestamp(_ time: Int64, zone: String) -> String {
        if time == .max { return "'infinity'" }
        if time == .min { return "'-infinity'" }
        let day = 86_400_000_000 as Int64
        let days = time >= 0 ? time / day : (time + 1) / day - 1
        let parts = WallTime(secondsSince1970: days * 86400 + epoch).parts()
        return "'" + self.day(parts, " " + clock(time - days * day) + zone) + "'"
    }
}

/// PostgreSQL's exact numbers: groups of four decimal digits.
enum NumericText {
    static func text(_ bytes: [UInt8]) -> String? {
        var cursor = ByteCursor(bytes)
        let header = cursor.next(UInt16.self)
        var (isNegative, scale, weight): (Bool, Int, Int)
        switch header & 0xC000 {
        case 0xC000:
            return header & 0xF000 == 0xF000 ? "'-Infinity'" : header & 0xF000 == 0xD000 ? "'Infinity'" : "'NaN'"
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
        while cursor.left >= 2 { groups.append(Int(cursor.next(Int16.self))) }
        func group(_ index: Int) -> String {
            (groups.indices.contains(index) ? groups[index] : 0).padded(4)
        }
        let digits = weight < 0 ? "" : (0...weight).map(group).joined().drop { $0 == "0" }
        let whole = digits.isEmpty ? "0" : String(digits)
        var fraction = ""
        var index = weight + 1
        while fraction.count < scale {
            fraction += group(index)
            index += 1
        }
        let text = (isNegative ? "-" : "") + whole + (scale > 0 ? "." + fraction.prefix(scale) : "")
        return cursor.isShort ? nil : text
    }
}
