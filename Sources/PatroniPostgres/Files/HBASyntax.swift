// Finds pg_hba rules with which PostgreSQL cannot start, where no server is available to parse them.

import PatroniPlatform

/// It checks the fields before the options. Rules with quotes, continuations or inclusions pass.
package enum HBASyntax {
    private static let networkTypes: Set<Substring> = ["host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc"]
    private static let methods: Set<Substring> = [
        "trust", "reject", "scram-sha-256", "md5", "password", "gss", "sspi", "ident", "peer", "ldap", "radius", "cert",
        "pam", "bsd", "oauth",
    ]

    package static func problems(in entries: [String]) -> [String] {
        let lines = entries.flatMap { $0.split(whereSeparator: \.isNewline) }
        if lines.contains(where: { $0.hasSuffix("\\") }) { return [] }
        return lines.filter { !$0.contains("\"") }.compactMap { line in
            problem(in: fields(of: line)).map { "the pg_hba rule \"\(line)\" \($0)" }
        }
    }

    /// A list continues after a comma, even if whitespace follows.
    private static func fields(of line: Substring) -> [Substring] {
        line.prefix { $0 != "#" }.split(whereSeparator: \.isWhitespace).reduce(into: []) { fields, word in
            if fields.last?.hasSuffix(",") == true { fields[fields.count - 1] += word } else { fields.append(word) }
        }
    }

    private static func problem(in fields: [Substring]) -> String? {
        guard let type = fields.first, !type.hasPrefix("include"),
            !fields.dropFirst(3).contains(where: { $0.hasPrefix("@") })
        else { return nil }
        guard type == "local" || networkTypes.contains(type) else { return "has an invalid connection type" }
        var rest = fields.dropFirst(3)
        if type != "local", let address = rest.popFirst().map(String.init) {
            let host = IPAddress(String(address.prefix { $0 != "/" }))
            // PostgreSQL also accepts abbreviated IPv4 addresses and mapped ones, so only a plain address is judged.
            if address.contains("/"), let host, !address.contains(":") || host.isIPv6, IPNetwork(address) == nil {
                return "has an invalid CIDR mask"
            }
            if !address.contains("/"), host != nil, rest.popFirst().flatMap({ IPAddress(String($0)) }) == nil {
                return "has an address without a mask"
            }
        }
        guard let method = rest.first else { return "has too few fields" }
        guard methods.contains(method) else { return "has an invalid authentication method" }
        let isSupported = (method != "peer" || type == "local") && (method != "cert" || type == "hostssl")
        return isSupported ? nil : "has an authentication method that its connection type does not support"
    }
}
