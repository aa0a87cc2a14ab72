// `patroni token`: creates a join token and starts the join service, or revokes all tokens.

import ArgumentParser
import PatroniPlatform
import PatroniSupport

struct TokenCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni token",
        abstract: "Create a join token and print the command that adds a node to the cluster.",
        discussion: """
            A token gives access to the cluster's private keys and passwords, and can be reused until it expires. \
            Protect the token like the superuser password.
            """)

    @Option(
        name: .customLong("valid-for"),
        help: "Lifetime of the token, such as 90s, 30m, 24h or 7d. The maximum is 30d. (default: 24h)",
        transform: Self.parseLifetime)
    var validFor: Duration?

    @Flag(
        name: .customLong("revoke"), help: "Revoke all join tokens issued by this node and stop listening on port 8009."
    )
    var revoke = false

    func validate() throws {
        if revoke, validFor != nil { throw ValidationError("--revoke cannot be used with --valid-for") }
    }

    @Sendable static func parseLifetime(_ text: String) throws -> Duration {
        let units: [Character: Int64] = ["s": 1, "m": 60, "h": 3600, "d": 86400]
        guard let unit = text.last.flatMap({ units[$0] }), let count = Int64(text.dropLast()),
            (1...30 * 86400 / unit).contains(count)
        else { throw ValidationError("expected a duration such as 90s, 30m, 24h or 7d, up to 30d") }
        return .seconds(count * unit)
    }

    func execute() async throws(NodeError) {
        try await Host.withExclusiveAccess { host throws(NodeError) in
            let node = try NodeRecord.require(host.layout)
            guard node.role != .witness else {
                throw NodeError(
                    """
                    cannot manage join tokens on a witness (a node that runs only etcd)\nHINT: Run this command on a \
                    database node.
                    """)
            }
            guard node.stage == .fullMember else {
                throw NodeError(
                    """
                    this node has not finished joining or leaving its cluster
                    HINT: Run the interrupted "patroni init", "patroni join" or "patroni leave" command again.
                    """)
            }
            if revoke {
                try TokenFile(host: host).revokeAll()
                try await host.services.disableAndStop(Services.joinService)
                return host.printLine(
                    "Revoked all join tokens issued by \"\(node.name)\" and stopped its join service.")
            }
            try await NodeMembership(host: host, node: node).requireNotRemoved()
            let entry = try await Self.issueTokenAndStartJoinService(on: host, lifetime: validFor)
            host.printLine(Self.joinCommandLine(node, entry.token))
            Output.printError(Self.notes(on: entry, host.layout))
        }
    }

    /// Creates or reuses a token, and returns when the join service is listening.
    static func issueTokenAndStartJoinService(
        on host: Host, lifetime: Duration? = nil, reusing known: TokenFile.Entry? = nil
    )
        async throws(NodeError) -> TokenFile.Entry
    {
        if let rotation = try RotationState.read(host.layout) {
            throw NodeError(
                """
                cannot create a join token: a credential rotation has not finished
                HINT: If \(rotation.secrets.kind.command) is not running, run it again.
                """)
        }
        let entry: TokenFile.Entry
        if let known {
            entry = known
        } else {
            entry = try await TokenFile(host: host).add(lifetime: lifetime ?? .seconds(86400))
        }
        try await host.services.enable(Services.joinService)
        // The service is restarted, because an instance that is about to exit would miss the new token.
        try await host.services.restart(Services.joinService)
        return entry
    }

    /// `echo` is built into the shell, so no process has the token in its arguments, which all users can read.
    static func joinCommandLine(_ node: NodeRecord, _ token: JoinToken) -> String {
        "echo \(token) | patroni join \(node.address) --token-file /dev/stdin"
    }

    /// The text that follows the command line.
    static func notes(on entry: TokenFile.Entry, _ layout: NodeLayout) -> String {
        let validity = "The token is valid until \(formatted(entry.ends))."
        guard (try? OwnedFile.read(layout.serverCACertificate)) != nil else { return validity }
        return "On a database node, add its certificate from your CA: --server-cert FILE --server-key FILE\n\(validity)"
    }

    static func formatted(_ time: WallTime) -> String {
        LocalTimeZone.iso8601(WallTime(secondsSince1970: time.secondsSince1970))
    }
}
