// `patroni token`: creates a join token and starts the join service, or revokes all tokens.

import ArgumentParser
import PatroniPlatform
import PatroniSupport

struct TokenCommand: MachineCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni token", abstract: "Print a command with which further machines join through this one.",
        discussion: "A token gives all of the cluster's keys and passwords, to any number of machines, until it ends.")

    @Option(
        name: .customLong("valid-for"), help: "How long it is good: 90s, 30m, 24h, 7d; 30 days at most.",
        transform: Self.life)
    var validFor: Duration?

    @Flag(name: .customLong("revoke"), help: "End all tokens of this machine instead, which shuts its door.")
    var revoke = false

    func validate() throws {
        if revoke, validFor != nil { throw ValidationError("--revoke and --valid-for exclude each other") }
    }

    @Sendable static func life(_ text: String) throws -> Duration {
        let units: [Character: Int64] = ["s": 1, "m": 60, "h": 3600, "d": 86400]
        guard let unit = text.last.flatMap({ units[$0] }), let count = Int64(text.dropLast()),
            (1...30 * 86400 / unit).contains(count)
        else { throw ValidationError("write a time such as 90s, 30m, 24h or 7d, of 30 days at most") }
        return .seconds(count * unit)
    }

    func carryOut() async throws(MachineFailure) {
        try await Host.changing { host throws(MachineFailure) in
            let machine = try MachineRecord.require(host.layout)
            guard machine.role != .witness else {
                throw MachineFailure("a witness has no passwords to pass on: run this on a database server")
            }
            guard machine.stage == .member else {
                throw MachineFailure("this machine is no full member: finish its patroni init, join or leave first")
            }
            if revoke {
                try TokenFile(host: host).revokeAll()
                try await host.services.switchOff(Services.door)
                return host.say("No token of \(machine.name) is valid any more, and its door is shut.")
            }
            try await NodeMembership(host: host, machine: machine).requireMember()
            let entry = try await Self.open(host, life: validFor)
            host.say(Self.joinCommand(machine, entry.token))
            Output.complain("The token is good until \(Self.words(entry.ends)).")
        }
    }

    /// Creates or reuses a token, and returns when the join service is listening.
    static func open(_ host: Host, life: Duration? = nil, reusing known: TokenFile.Entry? = nil)
        async throws(MachineFailure) -> TokenFile.Entry
    {
        let entry: TokenFile.Entry
        if let known {
            entry = known
        } else {
            entry = try await TokenFile(host: host).add(life: life ?? .seconds(86400))
        }
        try await host.services.enable(Services.door)
        // The service is restarted, because an instance that is about to exit would miss the new token.
        try await host.services.restart(Services.door)
        return entry
    }

    static func joinCommand(_ machine: MachineRecord, _ token: JoinToken) -> String {
        "patroni join \(machine.address) --token \(token)"
    }

    static func words(_ time: WallTime) -> String {
        LocalTimeZone.iso8601(WallTime(secondsSince1970: time.secondsSince1970))
    }
}
