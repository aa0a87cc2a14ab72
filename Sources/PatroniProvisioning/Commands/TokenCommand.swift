// `patroni token`: creates a join token and starts the join service, or revokes all tokens.

import ArgumentParser
import PatroniPlatform
import PatroniSupport

struct TokenCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni token", abstract: "Print a command with which further machines join through this one.",
        discussion: "A token gives all of the cluster's keys and passwords, to any number of machines, until it ends.")

    @Option(
        name: .customLong("valid-for"), help: "How long it is good: 90s, 30m, 24h, 7d; 30 days at most.",
        transform: Self.parseLifetime)
    var validFor: Duration?

    @Flag(name: .customLong("revoke"), help: "End all tokens of this machine instead, which shuts its door.")
    var revoke = false

    func validate() throws {
        if revoke, validFor != nil { throw ValidationError("--revoke and --valid-for exclude each other") }
    }

    @Sendable static func parseLifetime(_ text: String) throws -> Duration {
        let units: [Character: Int64] = ["s": 1, "m": 60, "h": 3600, "d": 86400]
        guard let unit = text.last.flatMap({ units[$0] }), let count = Int64(text.dropLast()),
            (1...30 * 86400 / unit).contains(count)
        else { throw ValidationError("write a time such as 90s, 30m, 24h or 7d, of 30 days at most") }
        return .seconds(count * unit)
    }

    func execute() async throws(NodeError) {
        try await Host.withExclusiveAccess { host throws(NodeError) in
            let node = try NodeRecord.require(host.layout)
            guard node.role != .witness else {
                throw NodeError("a witness has no passwords to pass on: run this on a database server")
            }
            guard node.stage == .fullMember else {
                throw NodeError("this machine is no full member: finish its patroni init, join or leave first")
            }
            if revoke {
                try TokenFile(host: host).revokeAll()
                try await host.services.disableAndStop(Services.joinService)
                return host.printLine("No token of \(node.name) is valid any more, and its door is shut.")
            }
            try await NodeMembership(host: host, node: node).requireNotRemoved()
            let entry = try await Self.issueTokenAndStartJoinService(on: host, lifetime: validFor)
            host.printLine(Self.joinCommandLine(node, entry.token))
            Output.printError("The token is good until \(Self.formatted(entry.ends)).")
        }
    }

    /// Creates or reuses a token, and returns when the join service is listening.
    static func issueTokenAndStartJoinService(
        on host: Host, lifetime: Duration? = nil, reusing known: TokenFile.Entry? = nil
    )
        async throws(NodeError) -> TokenFile.Entry
    {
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

    static func joinCommandLine(_ node: NodeRecord, _ token: JoinToken) -> String {
        "patroni join \(node.address) --token \(token)"
    }

    static func formatted(_ time: WallTime) -> String {
        LocalTimeZone.iso8601(WallTime(secondsSince1970: time.secondsSince1970))
    }
}
