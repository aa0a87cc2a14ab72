// Formats log lines with Python's % syntax, which `log.format` uses (HA-347, HA-368, CFG-056).

import Glibc
import Logging
import PatroniSupport
import SystemPackage

/// The fields of one log entry.
struct LogRecord: Sendable {
    var time: WallTime
    var level: Logger.Level
    var logger: String
    var file: String
    var line: UInt
    var function: String
    var thread: UInt
    var message: String

    /// The name of the corresponding Python log level. Python has fewer levels than swift-log.
    var levelName: String {
        switch level {
        case .trace, .debug: "DEBUG"
        case .info, .notice: "INFO"
        case .warning: "WARNING"
        case .error: "ERROR"
        case .critical: "CRITICAL"
        }
    }

    fileprivate var levelNumber: Int {
        switch level {
        case .trace, .debug: 10
        case .info, .notice: 20
        case .warning: 30
        case .error: 40
        case .critical: 50
        }
    }

    fileprivate var fileName: String { FilePath(file).fileName }
}

/// A parsed log format.
struct LogFormat: Sendable {
    private enum Part: Sendable {
        case literal(String)
        case field(name: String, isLeftAligned: Bool, isZeroPadded: Bool, width: Int, precision: Int?)
    }

    private let parts: [Part]
    private let dateFormat: String?

    /// Parses `%%` and `%(name)s` with flags, width and precision. All other text is literal.
    init(_ format: String, dateFormat: String? = nil) {
        self.dateFormat = dateFormat
        var parts: [Part] = []
        var literal = ""
        var rest = Substring(format)
        while let character = rest.popFirst() {
            guard character == "%" else {
                literal.append(character)
                continue
            }
            if rest.first == "%" {
                rest.removeFirst()
                literal.append("%")
            } else if let (part, remainder) = Self.field(rest) {
                parts += [.literal(literal), part]
                literal = ""
                rest = remainder
            } else {
                literal.append("%")
            }
        }
        self.parts = parts + [.literal(literal)]
    }

    private static func field(_ text: Substring) -> (Part, Substring)? {
        guard text.first == "(", let end = text.firstIndex(of: ")") else { return nil }
        let name = String(text[text.index(after: text.startIndex)..<end])
        var rest = text[text.index(after: end)...]
        var isLeftAligned = false
        var isZeroPadded = false
        while let flag = rest.first, "-0+ #".contains(flag) {
            isLeftAligned = isLeftAligned || flag == "-"
            isZeroPadded = isZeroPadded || flag == "0"
            rest.removeFirst()
        }
        func number() -> Int? {
            let digits = rest.prefix { ("0"..."9").contains($0) }
            rest = rest.dropFirst(digits.count)
            return Int(digits)
        }
        let width = min(number() ?? 0, 1000)
        var precision: Int?
        if rest.first == "." {
            rest.removeFirst()
            precision = min(number() ?? 0, 1000)
        }
        guard let type = rest.popFirst(), "sdifr".contains(type) else { return nil }
        return (
            .field(
                name: name, isLeftAligned: isLeftAligned, isZeroPadded: isZeroPadded, width: width, precision: precision
            ), rest
        )
    }

    /// Formats a record, without a trailing line break.
    func line(_ record: LogRecord) -> String {
        var record = record
        record.message = Self.escaped(record.message)
        var out = ""
        for part in parts {
            switch part {
            case .literal(let text): out += text
            case .field(let name, let isLeftAligned, let isZeroPadded, let width, let precision):
                let text = record.value(name, dateFormat: dateFormat).map { self.text(of: $0, precision) } ?? ""
                let padding = String(
                    repeating: isZeroPadded && !isLeftAligned ? "0" : " ", count: max(0, width - text.count))
                out += isLeftAligned ? text + padding : padding + text
            }
        }
        return out
    }

    /// Indents continuation lines and escapes control characters, so that untrusted text cannot forge a log entry.
    private static func escaped(_ message: String) -> String {
        guard message.unicodeScalars.contains(where: \.isTerminalControl) else { return message }
        var out = ""
        var isLineStart = false
        for scalar in message.unicodeScalars {
            if isLineStart, scalar != " ", scalar != "\t" { out += "\t" }
            isLineStart = scalar == "\n"
            if scalar.isTerminalControl, scalar != "\n", scalar != "\t" {
                out += "\\u" + scalar.value.zeroPadded(4, radix: 16)
            } else {
                out.unicodeScalars.append(scalar)
            }
        }
        return out
    }

    private func text(of value: LogRecord.Value, _ precision: Int?) -> String {
        switch value {
        case .text(let text): return precision.map { String(text.prefix($0)) } ?? text
        case .integer(let number): return String(number)
        case .real(let number):
            var scale = 1.0
            for _ in 0..<(precision ?? 6) { scale *= 10 }
            let whole = (number * scale).rounded(.toNearestOrEven)
            guard (precision ?? 6) > 0, abs(whole) < 9e18 else { return String(Int(clamping: Int64(number))) }
            let digits = Int(abs(whole)).zeroPadded((precision ?? 6) + 1)
            return (whole < 0 ? "-" : "") + digits.dropLast(precision ?? 6) + "." + digits.suffix(precision ?? 6)
        }
    }
}

extension LogRecord {
    enum Value: Sendable {
        case text(String)
        case integer(Int)
        case real(Double)
    }

    /// Returns the value of a Python logging attribute, or nil if the name is unknown.
    func value(_ name: String, dateFormat: String?) -> Value? {
        switch name {
        case "asctime": .text(formattedTime(dateFormat))
        case "levelname": .text(levelName)
        case "levelno": .integer(levelNumber)
        case "message", "msg": .text(message)
        case "name": .text(logger)
        case "pathname": .text(file)
        case "filename": .text(fileName)
        case "module":
            .text(fileName.hasSuffix(".swift") ? String(fileName.dropLast(6)) : fileName)
        case "lineno": .integer(Int(clamping: line))
        case "funcName": .text(String(function.prefix { $0 != "(" }))
        case "process": .integer(Int(getpid()))
        case "processName": .text("MainProcess")
        case "thread": .integer(Int(clamping: thread))
        case "threadName": .text("Thread-\(thread)")
        case "created": .real(Double(time.microseconds) / 1e6)
        case "msecs":
            .real(Double(time.microseconds.quotientAndRemainder(dividingBy: 1_000_000).remainder) / 1e3)
        default: nil
        }
    }

    /// Formats the local time as `2026-11-21 05:00:00,123`, or with `dateFormat` and without milliseconds.
    private func formattedTime(_ dateFormat: String?) -> String {
        var seconds = time_t(time.secondsSince1970)
        var parts = tm()
        localtime_r(&seconds, &parts)
        var buffer = [CChar](repeating: 0, count: 256)
        let length = strftime(&buffer, buffer.count, dateFormat ?? "%Y-%m-%d %H:%M:%S", &parts)
        let text = String(decoding: buffer[..<length].map(UInt8.init(bitPattern:)), as: UTF8.self)
        if dateFormat != nil { return text }
        let milliseconds = (time.microseconds - time.secondsSince1970 * 1_000_000) / 1000
        return text + "," + Int(milliseconds).zeroPadded(3)
    }
}
