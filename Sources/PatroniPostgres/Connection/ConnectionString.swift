// libpq's connection parameters and their text form, for the agent's own connections and for primary_conninfo.

import PatroniSupport

/// Connection parameters, keyed by libpq keyword.
package struct ConnectionString: Sendable, Hashable, CustomStringConvertible, ExpressibleByDictionaryLiteral {
    package var parameters: [String: String]

    package init(_ parameters: [String: String] = [:]) { self.parameters = parameters }
    package init(dictionaryLiteral elements: (String, String)...) {
        parameters = Dictionary(elements, uniquingKeysWith: { $1 })
    }

    package subscript(name: String) -> String? {
        get { parameters[name] }
        set { parameters[name] = newValue }
    }

    /// Closes a connection 90 s after the server's host has failed, instead of after the kernel's default of two hours.
    /// The server's kernel responds to keepalives, so a slow server is not affected.
    static let keepalives: ConnectionString = [
        "keepalives_idle": "30", "keepalives_interval": "10", "keepalives_count": "6",
    ]

    /// The timeouts for a program that copies data from a server. The kernel sends no keepalives while a request is
    /// unacknowledged, and would retransmit the request for about 15 min without `tcp_user_timeout`.
    static var copyTimeouts: ConnectionString {
        var timeouts = keepalives
        timeouts["tcp_user_timeout"] = "90000"
        return timeouts
    }

    /// The order in which Patroni writes keywords. Other keywords follow in alphabetical order.
    private static let keywordOrder = [
        "dbname", "user", "passfile", "password", "host", "port", "sslmode", "sslcompression", "sslcert", "sslkey",
        "sslpassword", "sslrootcert", "sslcrl", "sslcrldir", "application_name", "krbsrvname", "gssencmode",
        "channel_binding", "target_session_attrs", "sslnegotiation",
    ]

    /// The parameters as `key=value key=value` with escaped values, which both libpq and Patroni can parse.
    package var text: String {
        let known = Self.keywordOrder.filter { parameters[$0] != nil }
        let others = parameters.keys.filter { !Self.keywordOrder.contains($0) }.sorted()
        return (known + others).map { "\($0)=\(Self.escape(parameters[$0] ?? ""))" }.joined(separator: " ")
    }

    /// The same as ``text`` but with passwords masked, for logging.
    package var description: String {
        var shown = self
        for secret in ["password", "sslpassword"] where shown[secret] != nil { shown[secret] = "***" }
        return shown.text
    }

    /// Escapes a value for use after `key=`.
    package static func escape(_ value: String) -> String {
        if value.isEmpty { return "''" }
        var escaped = ""
        for scalar in value.unicodeScalars {
            if scalar == "'" || scalar == "\\" || scalar.properties.isWhitespace { escaped += "\\" }
            escaped.unicodeScalars.append(scalar)
        }
        return escaped
    }

    /// Parses `key=value key='value'`, including the output of ``text``. Returns nil if the string is malformed.
    package init?(_ text: String) {
        parameters = [:]
        var rest = text.unicodeScalars[...]
        while true {
            rest = rest.drop { $0.properties.isWhitespace }
            if rest.isEmpty { return }
            guard let equals = rest.firstIndex(of: "=") else { return nil }
            let name = String(Substring(rest[..<equals])).trimmed
            guard !name.isEmpty, !name.contains(where: \.isWhitespace) else { return nil }
            rest = rest[rest.index(after: equals)...].drop { $0.properties.isWhitespace }
            guard let value = Self.readValue(&rest) else { return nil }
            parameters[name] = value
        }
    }

    private static func readValue(_ rest: inout Substring.UnicodeScalarView) -> String? {
        var value = String.UnicodeScalarView()
        let isQuoted = rest.first == "'"
        if isQuoted { rest.removeFirst() }
        while let scalar = rest.first {
            rest.removeFirst()
            if scalar == "\\", let next = rest.first {
                value.append(next)
                rest.removeFirst()
            } else if isQuoted, scalar == "'" {
                return String(value)
            } else if !isQuoted, scalar.properties.isWhitespace {
                return String(value)
            } else {
                value.append(scalar)
            }
        }
        return isQuoted ? nil : String(value)
    }
}

extension StringProtocol {
    /// The string without leading and trailing whitespace.
    package var trimmed: String { String(drop(while: \.isWhitespace).dropLast(while: \.isWhitespace)) }
}
