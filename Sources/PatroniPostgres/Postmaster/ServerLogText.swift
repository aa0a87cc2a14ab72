// What a server's log tells about its end: the last fatal message, with those before it that explain it.

import PatroniSupport

/// The messages of a server's log, whatever stands before them on the line (`log_line_prefix`).
struct ServerLogText: Sendable, Hashable {
    struct Message: Sendable, Hashable {
        var severity: String
        var text: String
        /// What follows as DETAIL, HINT and CONTEXT.
        var details: [String] = []

        var isFatal: Bool { severity == "FATAL" || severity == "PANIC" }

        /// It ended a client's session or the WAL receiver, and not the server.
        var isOfSession: Bool { Self.ofSessions.contains { text.hasPrefix($0) } }

        private static let ofSessions = [
            "the database system is ", "terminating ", "password authentication failed", "no pg_hba.conf entry",
            "pg_hba.conf rejects", "role \"", "database \"", "sorry, too many clients", "remaining connection slots",
            "could not connect to the primary", "could not receive data from WAL", "could not start WAL streaming",
        ]

        var line: String { details.isEmpty ? text : "\(text) (\(details.joined(separator: " ")))" }
    }

    private(set) var messages: [Message] = []

    /// `format`: as `log_destination` names it.
    init(_ text: String, format: String = "stderr") {
        switch format {
        case "csvlog":
            for row in Self.rows(text) where row.count > 18 { add(row[11], row[13], [14, 15, 18].map { row[$0] }) }
        case "jsonlog":
            for line in text.split(whereSeparator: \.isNewline) {
                guard let json = try? JSON.parse(String(line)), let severity = json["error_severity"]?.string else {
                    continue
                }
                add(
                    severity, json["message"]?.string ?? "",
                    ["detail", "hint", "context"].map { json[$0]?.string ?? "" })
            }
        default: for line in text.split(whereSeparator: \.isNewline) { read(String(line)) }
        }
    }

    private mutating func add(_ severity: String, _ text: String, _ details: [String]) {
        messages.append(Message(severity: severity, text: text, details: details.filter { !$0.isEmpty }))
    }

    private mutating func read(_ line: String) {
        // Two blanks follow the severity, in every language.
        guard !line.hasPrefix("\t"), let mark = line.firstRange(of: ":  ") else { return }
        let word = line[..<mark.lowerBound].split { !$0.isLetter }.last.map { String($0) } ?? ""
        let text = String(line[mark.upperBound...])
        switch word {
        case "STATEMENT", "QUERY", "LOCATION": break
        case "DETAIL", "HINT", "CONTEXT":
            if let last = messages.indices.last { messages[last].details.append(text) }
        default: add(word, text, [])
        }
    }

    /// The fields of a table with commas; a quoted field may hold commas, line breaks and doubled quotes.
    private static func rows(_ text: String) -> [[String]] {
        var rows: [[String]] = []
        var row = [""]
        var isQuoted = false
        var previous: Unicode.Scalar = "\n"
        for scalar in text.unicodeScalars {
            if scalar == "\"" {
                if !isQuoted, previous == "\"" { row[row.count - 1].unicodeScalars.append(scalar) }
                isQuoted.toggle()
            } else if isQuoted || scalar != "," && scalar != "\n" {
                row[row.count - 1].unicodeScalars.append(scalar)
            } else if scalar == "," {
                row.append("")
            } else {
                rows.append(row)
                row = [""]
            }
            previous = scalar
        }
        return rows + [row]
    }

    /// Why the server ended, in one line and without passwords; nil when it has not said so.
    var complaint: String? {
        guard let last = messages.lastIndex(where: { $0.isFatal && !$0.isOfSession }) else { return nil }
        // "configuration file … contains errors": the messages before it say which.
        let isSum = messages[last].text.hasSuffix("contains errors")
        let reasons = messages[..<last].reversed().prefix { message in
            switch message.severity {
            case "WARNING": true
            case "LOG": isSum || !message.details.isEmpty
            default: false
            }
        }
        var lines = reasons.prefix(3).reversed().map(\.line)
        if !isSum || lines.isEmpty { lines.append(messages[last].line) }
        let text = lines.joined(separator: "; ").split(whereSeparator: \.isNewline).joined(separator: " ")
        return Redaction.text(text)
    }
}
