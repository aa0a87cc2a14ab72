// The contents of PgBouncer's `auth_hba_file`. Performs no I/O.

import PatroniPlatform
import PatroniSupport

extension IPNetwork {
    fileprivate var firstAddress: String {
        let bytes = address.bytes.enumerated().map {
            $1 & UInt8(truncatingIfNeeded: 0xFF00 >> min(8, max(0, prefixLength - $0 * 8)))
        }
        guard address.isIPv6 else { return bytes.map(String.init).joined(separator: ".") }
        return stride(from: 0, to: 16, by: 2).map { String(Int(bytes[$0]) << 8 | Int(bytes[$0 + 1]), radix: 16) }
            .joined(separator: ":")
    }
}

/// PostgreSQL sees only PgBouncer's address, so PgBouncer applies pg_hba.conf itself. It knows fewer forms and methods, and
/// rejects a client wherever a rule cannot be translated.
enum ClientRules {
    /// Returns the rules as JSON, with groups and regular expressions expanded. A list of names is null for `all`.
    static let query = """
        SELECT json_agg(json_build_object('type', type, 'address', address, 'netmask', netmask,
         'admits', auth_method IN ('trust', 'password', 'md5', 'scram-sha-256') AND options IS NULL,
         'sameuser', 'sameuser' = ANY (database), 'samerole', database && '{samerole,samegroup}',
         'databases', CASE WHEN 'all' <> ALL (database) THEN ARRAY(SELECT DISTINCT datname
          FROM (SELECT datname FROM pg_database UNION SELECT 'pgbouncer') AS known, unnest(database) AS name
          WHERE datname !~ '[[:cntrl:]]' AND CASE left(name, 1) WHEN '/' THEN datname ~ substr(name, 2)
           ELSE datname = name AND name <> 'replication' END ORDER BY 1) END,
         'users', CASE WHEN 'all' <> ALL (user_name) THEN ARRAY(SELECT DISTINCT rolname FROM pg_authid AS role, unnest(user_name) AS name
          WHERE rolcanlogin AND rolname !~ '[[:cntrl:]]' AND CASE left(name, 1) WHEN '/' THEN rolname ~ substr(name, 2)
           WHEN '+' THEN NOT rolsuper AND pg_has_role(role.oid, to_regrole(quote_ident(substr(name, 2))), 'member')
           ELSE rolname = name END ORDER BY 1) END) ORDER BY ordinality)
        FROM pg_hba_file_rules() WITH ORDINALITY
        """

    /// The host names whose addresses ``text(of:interfaces:addressesByHostName:)`` needs.
    static func hostNames(in rules: [JSON]) -> [String] {
        rules.filter { $0["netmask"]?.string == nil }.compactMap { $0["address"]?.string }
            .filter { !["all", "samehost", "samenet"].contains($0) && !$0.hasPrefix(".") }.unique
    }

    static func areValid(_ rules: [JSON]) -> Bool { rules.allSatisfy { $0["type"]?.string != nil } }

    /// The text ends before an invalid line, which might have been meant to reject a client.
    static func text(of rules: [JSON], interfaces: [InterfaceAddress], addressesByHostName: [String: [IPAddress]] = [:])
        -> String
    {
        var named = addressesByHostName.mapValues { $0.map { IPNetwork($0) } }
        (named["samehost"], named["samenet"]) = (interfaces.map { IPNetwork($0.address) }, interfaces.map(\.subnet))
        return rules.prefix { areValid([$0]) }.flatMap { lines(of: $0, named) }.joined()
    }

    private static func lines(of rule: JSON, _ networksByName: [String: [IPNetwork]]) -> [String] {
        func names(_ key: String) -> [String] {
            rule[key]?.array?.compactMap { $0.string?.doubleQuoted } ?? ["all"]
        }
        let (type, admits) = (rule["type"]?.string ?? "", rule["admits"] == true)
        let databases =
            rule["samerole"] == true && !admits
            ? ["all"] : names("databases") + (rule["sameuser"] == true ? ["sameuser"] : [])
        // PgBouncer has no GSSAPI encryption.
        guard type != "hostgssenc", !databases.isEmpty, !names("users").isEmpty else { return [] }
        let start = [
            type == "hostnogssenc" ? "host" : type, databases.joined(separator: ","),
            names("users").joined(separator: ","),
        ].joined(separator: " ")
        let addresses = type == "local" ? [""] : networks(of: rule, networksByName) ?? (admits ? [] : everyNetwork)
        return addresses.map { "\(start) \($0) \(admits ? "scram-sha-256" : "reject")\n" }
    }

    private static let everyNetwork = ["0.0.0.0/0", "::/0"]

    /// Returns nil for the suffix of a host name, which only a reverse lookup of the client could match.
    private static func networks(of rule: JSON, _ networksByName: [String: [IPNetwork]]) -> [String]? {
        let address = rule["address"]?.string ?? ""
        if address == "all" { return everyNetwork }
        let networks =
            rule["netmask"]?.string.map { IPNetwork("\(address)/\($0)").map { [$0] } } ?? networksByName[address]
        // PgBouncer ignores a rule whose address has host bits.
        return networks?.map { "\($0.firstAddress)/\($0.prefixLength)" }.unique
    }
}
