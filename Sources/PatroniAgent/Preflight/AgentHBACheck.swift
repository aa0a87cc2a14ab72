// Checks whether the rules in `postgresql.pg_hba` allow the agent's own connection to PostgreSQL.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPostgres
import PatroniSupport

/// Evaluates whether the configured pg_hba rules would admit the agent, without PostgreSQL having to load them. The
/// agent keeps its open connection after a reload, so a lockout would otherwise remain unnoticed until the next
/// restart.
struct AgentHBACheck: Sendable {
    enum Verdict: Sendable { case allowed, denied, unknown }

    /// One way in which libpq can connect. A Unix socket has no address.
    private struct Transport {
        var address: IPAddress?
        var usesTLS = false
    }

    /// The key in the `postgresql` section that holds the rules.
    private(set) var key = "pg_hba"
    private let hbaRules: [[Substring]]
    private let user: String
    private let systemUser: String?
    private let hasPassword: Bool
    private let database: String
    private let usesTLSByConnectionAttempt: [Bool]
    /// The agent's possible source IP addresses as seen by PostgreSQL, or nil if the agent connects through a Unix
    /// socket.
    private let clientAddresses: [IPAddress]?

    /// Returns nil if the agent does not manage `pg_hba.conf`. `systemUser` is the operating system account that runs
    /// the agent, if known.
    init?(_ postgres: PostgresSettings, systemUser: String? = SystemInfo.isSuperuser ? nil : SystemUser.current?.name)
        async
    {
        guard let lines = postgres.hbaLines(admitting: []), !lines.isEmpty, postgres.parameters["hba_file"] == nil
        else { return nil }
        hbaRules = lines.flatMap { $0.split(whereSeparator: \.isNewline) }.map { line in
            line.split(whereSeparator: \.isWhitespace).prefix { !$0.hasPrefix("#") }
        }.filter { !$0.isEmpty }.map(Array.init)
        let connection = postgres.agentConnection
        self.systemUser = systemUser
        user = connection["user"] ?? systemUser ?? ""
        hasPassword = connection["password"] != nil
        database = postgres.database
        let offersTLS = postgres.parameters["ssl"].flatMap(Tags.parseBoolean) != false
        usesTLSByConnectionAttempt =
            switch connection["sslmode"] {
            case "disable": [false]
            case "require", "verify-ca", "verify-full": [true]
            default: offersTLS ? [true, false] : [false]
            }
        guard let host = connection["host"], !host.hasPrefix("/") else {
            clientAddresses = nil
            return
        }
        let listensOnIPv6 = postgres.listenAddresses.contains { $0 == "*" || $0 == ":" || $0.isLetter }
        clientAddresses = await HostResolver.addresses(of: host, by: SystemClock().now + .seconds(2))
            .filter { listensOnIPv6 || !$0.contains(":") }
            // Linux uses 127.0.0.1 as the source address for connections to any loopback address.
            .compactMap { IPAddress($0.hasPrefix("127.") ? "127.0.0.1" : $0) }
    }

    /// Checks the rules of every role. Returns the first check that denies access, or otherwise that of the primary.
    static func strictest(_ postgres: PostgresSettings) async -> AgentHBACheck? {
        var checks: [AgentHBACheck] = []
        for role in postgres.roleOverrides.isEmpty ? [.primary] : ServerRole.allCases {
            let settings = postgres.applyingOverrides(for: role)
            guard var check = await AgentHBACheck(settings) else { continue }
            if settings.hbaLines != postgres.hbaLines { check.key = role.variant(of: "pg_hba") }
            checks.append(check)
        }
        return checks.first { $0.verdict == .denied } ?? checks.first
    }

    /// Whether the pg_hba rules allow the agent to connect. The result is `unknown` if it differs between the agent's
    /// possible source addresses.
    var verdict: Verdict {
        let verdicts = Set(
            clientAddresses?.map { address in
                let attempts = usesTLSByConnectionAttempt.map { verdict(for: Transport(address: address, usesTLS: $0)) }
                return attempts.contains(.allowed) ? Verdict.allowed : attempts.contains(.unknown) ? .unknown : .denied
            } ?? [verdict(for: Transport())])
        return verdicts.count == 1 ? verdicts.first ?? .unknown : .unknown
    }

    var denialMessage: String {
        let origin = clientAddresses.map { $0.map(\.description).joined(separator: " or ") } ?? "the Unix socket"
        return """
            the rules in postgresql.\(key) reject the agent's connection (user "\(user)", database "\(database)", \
            from \(origin))
            """
    }

    /// Returns advice on which pg_hba rule to add and where. Pass `isLocal: true` if the local configuration file has
    /// its own `pg_hba` list, which overrides the list in the dynamic configuration.
    func remedy(isLocal: Bool) -> String {
        // Suggest md5 if an existing rule uses it, because only md5 works with both MD5 and SCRAM password hashes.
        let method = hbaRules.contains { $0.contains("md5") } ? "md5" : "scram-sha-256"
        let rule =
            clientAddresses == nil
            ? "local all \(user) \(hasPassword && systemUser != user ? method : "peer")"
            : "host all \(user) samehost \(method)"
        return "Add \"\(rule)\" at the top of postgresql.\(key) "
            + (isLocal
                ? "in the local configuration file, and run \"patronictl reload\"."
                : "with \"patronictl edit-config\".")
    }

    private func verdict(for transport: Transport) -> Verdict {
        for rule in hbaRules {
            // Return `unknown` for syntax that this check does not parse: quoting, continuation lines, lists that
            // contain spaces and include directives.
            let isPlain = !rule.prefix(4).contains { $0.contains { "\"\\#".contains($0) } || $0.hasSuffix(",") }
            guard isPlain, rule.count >= 4, rule.last?.hasSuffix("\\") == false else { return .unknown }
            // The address is one field, or two if a netmask follows.
            let hasMask = rule.count > 5 && IPAddress(String(rule[4])) != nil
            let matches = [
                Self.matches(type: rule[0], transport), Self.matches(nameList: rule[1], name: database),
                Self.matches(nameList: rule[2], name: user),
                transport.address.map { Self.matches(address: hasMask ? rule[3] + "/" + rule[4] : rule[3], $0) }
                    ?? true,
            ]
            if matches.contains(false) { continue }
            if matches.contains(nil) { return .unknown }
            let method = rule.dropFirst(transport.address == nil ? 3 : hasMask ? 5 : 4).first
            // Without a user name map, peer authentication requires the names of the role and the account to be equal.
            if method == "peer", rule.count == 4, systemUser ?? user != user { return .denied }
            return method == "reject" ? .denied : .allowed
        }
        return .denied
    }

    // The following functions match one field of a pg_hba rule. They return nil if only PostgreSQL itself can decide.

    private static func matches(type: Substring, _ transport: Transport) -> Bool? {
        guard transport.address != nil else { return type == "local" }
        return switch type {
        case "local": false
        case "host", "hostnogssenc": true
        case "hostssl": transport.usesTLS
        case "hostnossl": !transport.usesTLS
        default: nil
        }
    }

    private static func matches(nameList list: Substring, name: String) -> Bool? {
        let entries = list.split(separator: ",")
        if entries.contains(where: { $0 == "all" || $0 == name }) { return true }
        return entries.contains { entry in ["+", "@", "/", "same"].contains { entry.hasPrefix($0) } } ? nil : false
    }

    private static func matches(address: Substring, _ client: IPAddress) -> Bool? {
        if ["all", "samehost", "samenet"].contains(address) { return true }
        return IPNetwork(String(address))?.contains(client)
    }
}
