// The part of PostgreSQL's log that `patronictl report` includes. All methods can block.

package enum ServerLogExcerpt {
    private static let header = "# Only known server messages are shown, in English. Other arguments are masked.\n"

    /// Filters the log that a member has sent. An older release sends messages that contain statements.
    package static func filtering(_ text: String) -> String {
        text.hasPrefix(header) ? text : self.text(of: ServerLogText(text))
    }

    /// Returns the allowed messages. Each run of other messages becomes one line that counts them by severity and
    /// SQLSTATE.
    static func text(of log: ServerLogText) -> String {
        var (text, omitted) = (header, [String: Int]())
        func summarizeOmitted() {
            let counts = omitted.sorted { $0.key < $1.key }.map { "\($0.value) \($0.key)" }
            if !counts.isEmpty { text += "# omitted: \(counts.joined(separator: ", "))\n" }
            omitted = [:]
        }
        for message in log.messages {
            let severity = MessageAllowlist.severity(message.severity)
            let state = message.sqlState.flatMap { $0 == "00000" ? nil : $0 }
            let label = [severity ?? "other", state].compactMap(\.self).joined(separator: " ")
            let allowed = severity == nil ? nil : message.allowedText
            guard allowed != nil || severity == "FATAL" || severity == "PANIC" else {
                omitted[label, default: 0] += 1
                continue
            }
            summarizeOmitted()
            text += "\(timeAndProcess(in: message.prefix))\(label):  \(allowed ?? ServerLogText.omittedText)\n"
        }
        summarizeOmitted()
        return text
    }

    /// `log_line_prefix` can also contain text that a client chooses, such as `application_name`.
    private static func timeAndProcess(in prefix: String) -> String {
        let words = prefix.split { " [],".contains($0) }.map { String($0) }
        let time = words.drop { !MessageAllowlist.hasShape($0, "dddd-dd-dd") }.prefix(3)
            .prefix(while: MessageAllowlist.isTimestampPart)
        let process = prefix.drop { $0 != "[" }.dropFirst().prefix { $0 != "]" && $0 != "-" }
        let pid = UInt32(process).flatMap { $0 <= 1 << 22 ? "[\($0)]" : nil }
        return (time + [pid].compactMap(\.self)).map { $0 + " " }.joined()
    }
}
