// Parses dates and times in common formats: ISO 8601, RFC 2822, the output of `date`, and `18 May 2033` (CTL-104,
// API-144).

/// A date and time parsed from text. Ambiguous or incomplete dates are rejected instead of guessed, because a
/// switchover might depend on them.
package struct ParsedDateTime: Sendable, Hashable {
    /// The parsed date and time fields. Their UTC offset is meaningful only if `hasZone` is true.
    package let parts: CalendarParts
    package let hasZone: Bool

    /// Parses `text`. A time without a date refers to `today`. If `today` is nil, a date is required.
    package init?(_ text: String, today: CalendarParts? = nil) {
        var reader = DateTimeParser(text)
        guard reader.readAll(), let date = reader.validatedDate(today: today) else { return nil }
        let clock = reader.timeOfDay ?? DateTimeParser.TimeOfDay()
        parts = CalendarParts(
            year: date.year, month: date.month, day: date.day, hour: clock.hour, minute: clock.minute,
            second: clock.second, microsecond: clock.microsecond, utcOffsetSeconds: reader.utcOffsetSeconds ?? 0)
        hasZone = reader.utcOffsetSeconds != nil
    }
}

/// A single-pass parser over the tokens of the text.
private struct DateTimeParser {
    struct TimeOfDay { var hour = 0, minute = 0, second = 0, microsecond = 0 }

    private static let months = [
        "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
        "december",
    ]
    /// The weekday names, starting with Thursday because 1970-01-01 was a Thursday.
    private static let weekdays = ["thursday", "friday", "saturday", "sunday", "monday", "tuesday", "wednesday"]

    private var tokens: ArraySlice<Token>
    private var previousToken = Token.space
    private var year, month, day, weekday: Int?
    private(set) var timeOfDay: TimeOfDay?
    private(set) var utcOffsetSeconds: Int?

    init(_ text: String) { tokens = Token.tokenize(text)[...] }

    /// Parses all tokens. Returns false if a token is unknown or misplaced.
    mutating func readAll() -> Bool {
        while let token = tokens.popFirst() {
            let isUnderstood =
                switch token {
                case .space: true
                case .number(let value, let digits): readNumber(value, digitCount: digits)
                case .word(let word): readWord(word)
                case .punctuation(let mark): readPunctuation(mark)
                }
            guard isUnderstood else { return false }
            previousToken = token
        }
        return true
    }

    func validatedDate(today: CalendarParts?) -> (year: Int, month: Int, day: Int)? {
        if year == nil, month == nil, day == nil, weekday == nil {
            return timeOfDay == nil ? nil : today.map { ($0.year, $0.month, $0.day) }
        }
        guard let year, let month, let day, (1...12).contains(month), (1...31).contains(day) else { return nil }
        let days = WallTime.daysSince1970(year: year, month: month, day: day)
        guard WallTime.calendarDate(daysSince1970: days).day == day else { return nil }
        // If the weekday does not match the date, the intended day is ambiguous.
        if let weekday, days.flooredDivision(by: 7).remainder != Int64(weekday) { return nil }
        return (year, month, day)
    }

    private var hasDate: Bool { year != nil && month != nil && day != nil }

    private mutating func consumePunctuation(_ mark: UInt8) -> Bool {
        guard tokens.first == .punctuation(mark) else { return false }
        tokens.removeFirst()
        return true
    }

    private mutating func takeTwoDigits() -> Int? {
        guard case .number(let value, digits: 2)? = tokens.first else { return nil }
        tokens.removeFirst()
        return value
    }

    // MARK: Numbers

    private mutating func readNumber(_ value: Int, digitCount digits: Int) -> Bool {
        if timeOfDay == nil, digits <= 2, consumePunctuation(UInt8(ascii: ":")) { return readTimeOfDay(hour: value) }
        if timeOfDay == nil, hasDate { return readTimeWithoutSeparators(value, digitCount: digits) }
        if year == nil, month == nil, day == nil {
            if let found = readSeparatedDate(firstNumber: value, digitCount: digits) { return found }
            if digits >= 8 { return readDateWithoutSeparators(value, digitCount: digits) }
        }
        switch digits {
        case 4 where year == nil: year = value
        case 1...2 where day == nil: day = value
        default: return false
        }
        return true
    }

    /// Reads a date such as `2033-05-18`. A date that ends with the year is accepted only if the order of day and month
    /// is unambiguous: they are equal, or one is greater than 12. Returns nil if the tokens are not three numbers with
    /// separators.
    private mutating func readSeparatedDate(firstNumber one: Int, digitCount digits: Int) -> Bool? {
        let ahead = Array(tokens.prefix(4))
        guard ahead.count == 4, ahead[0] == ahead[2], case .punctuation(let separator) = ahead[0],
            [UInt8(ascii: "-"), UInt8(ascii: "/"), UInt8(ascii: ".")].contains(separator),
            case .number(let two, digits: 1...2) = ahead[1], case .number(let three, let lastDigits) = ahead[3]
        else { return nil }
        tokens.removeFirst(4)
        switch (digits, lastDigits) {
        case (4, 1...2): (year, month, day) = (one, two, three)
        case (1...2, 4) where one > 12 || one == two: (day, month, year) = (one, two, three)
        case (1...2, 4) where two > 12: (month, day, year) = (one, two, three)
        default: return false
        }
        return true
    }

    /// Reads a date without separators, such as `20330518`, `203305181000` or `20330518100030`.
    private mutating func readDateWithoutSeparators(_ value: Int, digitCount digits: Int) -> Bool {
        let scale = [8: 1, 12: 10_000, 14: 1_000_000]
        guard let scale = scale[digits] else { return false }
        let date = value / scale
        (year, month, day) = (date / 10_000, date / 100 % 100, date % 100)
        return digits == 8 || readTimeWithoutSeparators(value % scale, digitCount: digits - 8)
    }

    // MARK: Time of day

    private mutating func readTimeOfDay(hour: Int) -> Bool {
        guard let minute = takeTwoDigits() else { return false }
        guard consumePunctuation(UInt8(ascii: ":")) else { return setTimeOfDay(hour: hour, minute: minute) }
        guard let second = takeTwoDigits() else { return false }
        return setTimeOfDay(hour: hour, minute: minute, second: second)
    }

    /// Reads a time without separators, such as `10`, `1000` or `100030`.
    private mutating func readTimeWithoutSeparators(_ value: Int, digitCount digits: Int) -> Bool {
        switch digits {
        case 2: setTimeOfDay(hour: value, minute: 0)
        case 4: setTimeOfDay(hour: value / 100, minute: value % 100)
        case 6: setTimeOfDay(hour: value / 10_000, minute: value / 100 % 100, second: value % 100)
        default: false
        }
    }

    /// Sets the time of day, and reads a fraction if one follows the seconds.
    private mutating func setTimeOfDay(hour: Int, minute: Int, second: Int? = nil) -> Bool {
        guard hour < 24, minute < 60, second ?? 0 < 60 else { return false }
        var found = TimeOfDay(hour: hour, minute: minute, second: second ?? 0)
        let isFraction =
            tokens.first == .punctuation(UInt8(ascii: ".")) || tokens.first == .punctuation(UInt8(ascii: ","))
        if second != nil, isFraction, case .number(var value, var digits)? = tokens.dropFirst().first {
            tokens.removeFirst(2)
            while digits > 6 { (value, digits) = (value / 10, digits - 1) }
            while digits < 6 { (value, digits) = (value * 10, digits + 1) }
            found.microsecond = value
        }
        timeOfDay = found
        return true
    }

    /// Applies an `AM` or `PM` suffix.
    private mutating func applyMeridiem(isPM: Bool) -> Bool {
        guard let hour = timeOfDay?.hour, (1...12).contains(hour) else { return false }
        timeOfDay?.hour = hour % 12 + (isPM ? 12 : 0)
        return true
    }

    // MARK: Words and punctuation

    private mutating func readWord(_ word: String) -> Bool {
        switch word {
        case "t": return hasDate && timeOfDay == nil && tokens.first?.isNumber == true
        case "am", "pm": return applyMeridiem(isPM: word == "pm")
        case "z", "utc", "gmt":
            // `UTC+3` is rejected, because conventions disagree on whether it is ahead of UTC or behind it.
            let isSigned =
                tokens.first == .punctuation(UInt8(ascii: "+")) || tokens.first == .punctuation(UInt8(ascii: "-"))
            guard timeOfDay != nil, utcOffsetSeconds == nil, !isSigned else { return false }
            utcOffsetSeconds = 0
            return true
        case "at", "on", "of": return true
        case "st", "nd", "rd", "th": return previousToken.isNumber
        default: break
        }
        if month == nil, let found = Self.index(of: word, in: Self.months) {
            month = found + 1
            return true
        }
        guard weekday == nil, let found = Self.index(of: word, in: Self.weekdays) else { return false }
        weekday = found
        return true
    }

    /// Matches a full name or its three-letter abbreviation.
    private static func index(of word: String, in names: [String]) -> Int? {
        names.firstIndex { $0 == word || $0.prefix(3) == word || word == "sept" && $0 == "september" }
    }

    private mutating func readPunctuation(_ mark: UInt8) -> Bool {
        switch mark {
        case UInt8(ascii: ","): return true
        case UInt8(ascii: "+"),
            UInt8(ascii: "-") where timeOfDay != nil:
            return readUTCOffset(isNegative: mark == UInt8(ascii: "-"))
        // A hyphen or slash separates the parts of a date that contains a month name.
        case UInt8(ascii: "-"), UInt8(ascii: "/"): return !hasDate && timeOfDay == nil
        case UInt8(ascii: "."):
            if case .word = previousToken { return true }
            return !hasDate && timeOfDay == nil
        // Skip a comment after the offset, as in the email format `+0000 (UTC)`.
        case UInt8(ascii: "(") where utcOffsetSeconds != nil:
            while let token = tokens.popFirst() { if token == .punctuation(UInt8(ascii: ")")) { return true } }
            return false
        default: return false
        }
    }

    /// Reads a UTC offset such as `+02`, `+0200` or `+02:00`.
    private mutating func readUTCOffset(isNegative: Bool) -> Bool {
        guard timeOfDay != nil, utcOffsetSeconds == nil, case .number(let value, let digits)? = tokens.popFirst() else {
            return false
        }
        var (hours, minutes) = (value, 0)
        switch digits {
        case 2 where consumePunctuation(UInt8(ascii: ":")):
            guard let found = takeTwoDigits() else { return false }
            minutes = found
        case 2: break
        case 4: (hours, minutes) = (value / 100, value % 100)
        default: return false
        }
        guard hours < 24, minutes < 60 else { return false }
        utcOffsetSeconds = (isNegative ? -1 : 1) * (hours * 3600 + minutes * 60)
        return true
    }
}

private enum Token: Equatable {
    case number(Int, digits: Int)
    /// A word, converted to lowercase.
    case word(String)
    case punctuation(UInt8)
    case space

    var isNumber: Bool { if case .number = self { true } else { false } }

    static func tokenize(_ text: String) -> [Token] {
        var tokens: [Token] = []
        for byte in text.utf8 {
            let isLetter = (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte | 0x20)
            switch (byte, tokens.last) {
            case (UInt8(ascii: "0")...UInt8(ascii: "9"), .number(let value, let digits)):
                // More digits would overflow an `Int`, and no valid field is that long.
                if digits == 18 { continue }
                tokens[tokens.count - 1] = .number(value * 10 + Int(byte & 15), digits: digits + 1)
            case (UInt8(ascii: "0")...UInt8(ascii: "9"), _): tokens.append(.number(Int(byte & 15), digits: 1))
            case (_, .word(let before)) where isLetter:
                tokens[tokens.count - 1] = .word(before + String(UnicodeScalar(byte | 0x20)))
            case _ where isLetter: tokens.append(.word(String(UnicodeScalar(byte | 0x20))))
            case (UInt8(ascii: " "), .space): break
            case (UInt8(ascii: " "), _): tokens.append(.space)
            default: tokens.append(.punctuation(byte))
            }
        }
        return tokens
    }
}
