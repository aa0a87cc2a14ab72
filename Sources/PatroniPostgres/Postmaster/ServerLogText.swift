// Extracts the reason for a server's exit from its log: the last fatal message and the preceding messages that explain
// it.

import PatroniSupport

/// The messages in a server log, parsed independently of `log_line_prefix`.
struct ServerLogText: Sendable, Hashable {
    struct Message: Sendable, Hashable {
        var severity: String
        var text: String
        /// The DETAIL, HINT and CONTEXT lines of the message.
        var details: [String] = []
        /// What precedes the severity, such as the time.
        var prefix = ""

        var sqlState: String?

        /// The text without anything that could be data, or nil if the message is unknown. This call can block.
        var allowedText: String? { MessageAllowlist.text(of: text) }

        var isFatal: Bool { severity == "FATAL" || severity == "PANIC" }

        /// Whether the error terminated only a client session or the WAL receiver, and not the server.
        var isSessionError: Bool { Self.sessionErrorPrefixes.contains { text.hasPrefix($0) } }

        /// Whether the error concerns the server's files or resources.
        var isSystemError: Bool {
            guard severity == "ERROR" || isFatal else { return false }
            let isAboutDataFile =
                text.hasPrefix("could not ") && ["\"base/", "\"global/", "\"pg_tblspc/"].contains { text.contains($0) }
            // The SQLSTATEs are io_error, disk_full and out_of_memory.
            return isAboutDataFile || isCorruption || ["58030", "53100", "53200"].contains(sqlState)
                || Self.systemErrorPrefixes.contains { text.hasPrefix($0) }
        }

        /// The SQLSTATEs are data_corrupted and index_corrupted.
        var isCorruption: Bool { text.hasPrefix("invalid page in block") || ["XX001", "XX002"].contains(sqlState) }

        /// Whether a client could not log in. Health checks often connect as a role that does not exist.
        var isLoginRejection: Bool {
            // The SQLSTATEs are invalid_password and too_many_connections.
            if isFatal, ["28P01", "53300"].contains(sqlState) { return true }
            return isFatal && Self.rejectionPrefixes.contains { text.hasPrefix($0) }
                && !(text.hasPrefix("role \"") && text.hasSuffix("does not exist"))
        }

        /// Describes a failed password authentication. The role is named only if the details show that it exists,
        /// because the name can otherwise be a mistyped password.
        var passwordFailure: String? {
            guard text.hasPrefix("password authentication failed"), !details.isEmpty else { return nil }
            if details.contains(where: { $0.contains("has an expired password") }) {
                return "\(text): the password has expired"
            }
            let isRoleMissing = details.contains { $0.hasPrefix("Role \"") && $0.contains("does not exist") }
            return isRoleMissing ? "password authentication failed for a role that does not exist" : text
        }

        private static let rejectionPrefixes = [
            "no pg_hba.conf entry for host", "pg_hba.conf rejects connection", "password authentication failed",
            "LDAP authentication failed", "certificate authentication failed", "role \"", "database \"",
            "permission denied for", "sorry, too many clients", "remaining connection slots",
            "too many connections for",
        ]

        var isReadOnlyError: Bool { severity == "ERROR" && text.hasSuffix("in a read-only transaction") }

        private static let systemErrorPrefixes = [
            "out of memory", "out of shared memory",
            "could not access status of transaction", "missing chunk number", "could not resize shared memory",
            "database is not accepting commands", "could not load library",
        ]

        var isClientError: Bool { Self.clientErrorPrefixes.contains { text.hasPrefix($0) } }

        private static let clientErrorPrefixes = [
            "the database system is ", "terminating ", "password authentication failed", "no pg_hba.conf entry",
            "pg_hba.conf rejects", "role \"", "database \"", "sorry, too many clients", "remaining connection slots",
            "connection to client lost",
        ]
        private static let sessionErrorPrefixes =
            clientErrorPrefixes + [
                "could not connect to the primary", "could not receive data from WAL", "could not start WAL streaming",
            ]

        var textWithDetails: String { details.isEmpty ? text : "\(text) (\(details.joined(separator: " ")))" }
    }

    static let omittedText = "(a message that might contain data)"

    private(set) var messages: [Message] = []
    /// Whether earlier messages of the same server run are missing.
    var isTruncated = false

    /// Parses a log. `format` is a value of `log_destination`.
    init(_ text: String, format: String = "stderr") {
        switch format {
        case "csvlog":
            // If the text starts inside a quoted field, the quotes of all later rows would be reversed.
            let lines = text.splitAtLineFeeds().drop {
                !MessageAllowlist.hasShape(String($0.prefix(19)), "dddd-dd-dd dd:dd:dd") || !$0.contains(",")
            }
            for row in Self.parseCSV(lines.joined(separator: "\n")) where row.count > 18 {
                add(row[11], row[13], [14, 15, 18].map { row[$0] }, prefix: "\(row[0]) [\(row[3])] ", state: row[12])
            }
        case "jsonlog":
            for line in text.split(whereSeparator: \.isNewline) {
                guard let json = try? JSON.parse(String(line)), let severity = json["error_severity"]?.string else {
                    continue
                }
                add(
                    severity, json["message"]?.string ?? "",
                    ["detail", "hint", "context"].map { json[$0]?.string ?? "" },
                    prefix: "\(json["timestamp"]?.string ?? "") [\(json["pid"]?.text() ?? "")] ",
                    state: json["state_code"]?.string)
            }
        // PostgreSQL indents the continuation of a message only after a line feed.
        default: for line in text.splitAtLineFeeds() { read(String(line)) }
        }
    }

    private mutating func add(_ severity: String, _ text: String, _ details: [String], prefix: String, state: String?) {
        messages.append(
            Message(
                severity: severity, text: text, details: details.filter { !$0.isEmpty }, prefix: prefix,
                sqlState: state.flatMap { Self.isSQLState($0) ? $0 : nil }))
    }

    /// Every SQLSTATE has a digit, which distinguishes it from a word such as pgaudit's `AUDIT`.
    private static func isSQLState(_ text: String) -> Bool {
        text.utf8.count == 5 && text.allSatisfy { $0.isNumber || $0.isUppercase } && text.contains(where: \.isNumber)
    }

    private mutating func read(_ line: String) {
        // In every locale, two spaces follow the severity.
        guard !line.hasPrefix("\t"), let mark = line.firstRange(of: ":  ") else { return }
        let word = line[..<mark.lowerBound].split { !$0.isLetter }.last.map { String($0) } ?? ""
        let text = String(line[mark.upperBound...])
        switch word {
        case "STATEMENT", "QUERY", "LOCATION": break
        case "DETAIL", "HINT", "CONTEXT":
            if let last = messages.indices.last { messages[last].details.append(text) }
        default:
            // With `log_error_verbosity = verbose`, the SQLSTATE precedes the text.
            let state = String(text.prefix(5))
            let isVerbose = Self.isSQLState(state) && text.dropFirst(5).hasPrefix(": ")
            add(
                word, isVerbose ? String(text.dropFirst(7)) : text, [],
                prefix: String(line[..<mark.lowerBound].dropLast(word.count)), state: isVerbose ? state : nil)
        }
    }

    /// Parses CSV. A quoted field can contain commas, line breaks and doubled quotes.
    private static func parseCSV(_ text: String) -> [[String]] {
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

    /// Whether clients might have caused some of the messages. This call can block.
    private var mightHaveSessions: Bool {
        for text in messages.reversed().lazy.map({ $0.allowedText ?? "" }) {
            if text.hasPrefix("database system is ready to accept") { return true }
            if text.hasPrefix("starting PostgreSQL") { return false }
        }
        return isTruncated
    }

    /// The last fatal error of a server process, unless the server has started streaming or become a primary since.
    /// This call can block.
    var currentServerError: String? {
        let successes = ["started streaming WAL", "database system is ready to accept connections"]
        guard let index = messages.lastIndex(where: { $0.isFatal && !$0.isClientError }),
            !messages[index...].contains(where: { successes.contains(where: ($0.allowedText ?? "").hasPrefix) })
        else { return nil }
        let last = messages[index]
        // The WAL receiver's errors are about another server, and its address and answer are needed for a diagnosis.
        guard last.isSessionError || !mightHaveSessions else { return last.allowedText ?? Self.omittedText }
        return Redaction.redactText(last.text.split(whereSeparator: \.isNewline).joined(separator: " "))
    }

    /// The reason why the server exited, as one line with passwords redacted, or nil if the log has none.
    var exitReason: String? {
        guard let last = messages.lastIndex(where: { $0.isFatal && !$0.isSessionError }) else { return nil }
        if mightHaveSessions { return messages[last].allowedText }
        // For "configuration file … contains errors", the preceding messages describe the actual errors.
        let isSummary = messages[last].text.hasSuffix("contains errors")
        let reasons = messages[..<last].reversed().prefix { message in
            switch message.severity {
            case "WARNING": true
            // Every start after a crash logs that the system was interrupted.
            case "LOG":
                isSummary || !message.details.isEmpty && !message.text.hasPrefix("database system was interrupted")
            default: false
            }
        }
        var lines = reasons.prefix(3).reversed().map(\.textWithDetails)
        if !isSummary || lines.isEmpty { lines.append(messages[last].textWithDetails) }
        let text = lines.joined(separator: "; ").split(whereSeparator: \.isNewline).joined(separator: " ")
        return Redaction.redactText(text)
    }
}
