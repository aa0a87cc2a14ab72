// The option of `init` that restricts pg_hba to the operator's networks, and the check of a joining node against it.

import ArgumentParser
import PatroniPlatform
import PatroniPostgres
import PatroniSupport

struct AllowedNetworks: ParsableArguments {
    @Option(
        name: .customLong("allow-network"),
        help: ArgumentHelp(
            """
            Accept PostgreSQL connections only from this network, such as 10.0.0.0/24. It must contain the database \
            nodes. Repeat the option for several networks. (default: any address)
            """, valueName: "network"))
    var networks: [String] = []

    var isSpecified: Bool { !networks.isEmpty }

    /// Replaces the address `all` in the rules that admit clients. Returns the lines for the plan's description.
    func apply(to settings: inout JSONObject, nodeAddress: String) throws(NodeError) -> [String] {
        guard isSpecified else { return [] }
        let parsed = try parse()
        guard let address = IPAddress(nodeAddress), parsed.contains(where: { $0.contains(address) }) else {
            throw NodeError(
                """
                --allow-network does not contain the address of this node, \(nodeAddress)
                HINT: Add the network of the database nodes, because they connect to each other.
                """)
        }
        Self.restrict(&settings, to: parsed.map(Self.text))
        return ["accept PostgreSQL connections only from this node and \(parsed.map(Self.text).joinedAsList("and"))"]
    }

    /// Admits only the addresses from which the source of the data accepts clients, unless the operator has specified others.
    /// The members are admitted too, because they can be elsewhere. Returns whether the rules have changed.
    static func inherit(from sourceRules: [HBARule], superuser: String, in settings: inout JSONObject) -> Bool {
        let rules = sourceRules.filter { $0.admits && $0.database != "replication" && $0.user != superuser }
        if rules.contains(where: \.isForEveryAddress) { return false }
        let original = settings
        restrict(&settings, to: rules.map(\.address))
        if settings == original { return false }
        settings.set(true, at: ["postgresql", "pg_hba_admits_members"])
        return true
    }

    private static func restrict(_ settings: inout JSONObject, to addresses: [String]) {
        let lines = (settings["postgresql"]?["pg_hba"]).stringArray.flatMap { line -> [String] in
            guard var rule = HBARule(line), rule.address == "all", rule.admits else { return [line] }
            return (["samehost"] + addresses).unique.map {
                rule.address = $0
                return rule.text
            }
        }
        settings.set(JSON(strings: lines), at: ["postgresql", "pg_hba"])
    }

    /// A repeated run cannot change the rules.
    func requireSameAsFirstRun(of node: NodeRecord, on host: Host) throws(NodeError) {
        let rules = (node.localSettings(host.layout)?["postgresql"]?["pg_hba"]).stringArray
        if try parse().allSatisfy({ network in rules.contains { $0.contains(" \(Self.text(network)) ") } }) { return }
        throw NodeError(
            """
            cannot use --allow-network: this node was set up with different networks
            HINT: Run the command again without it. To change the rules, see "Restricting access with pg_hba" in install.md.
            """)
    }

    /// Throws if the rules are certain to refuse a replication connection from `address`.
    static func requireReplication(from address: String, under settings: JSONObject) throws(NodeError) {
        let rules = (settings["postgresql"]?["pg_hba"]).stringArray.compactMap { HBARule($0) }
            .filter { $0.isForReplication && $0.address != "samehost" }
        let (sources, networks) = (rules.map(\.address), rules.compactMap(\.network))
        guard !networks.isEmpty, networks.count == sources.count, let address = IPAddress(address),
            settings["postgresql"]?["pg_hba_admits_members"] != true,
            !networks.contains(where: { $0.contains(address) })
        else { return }
        throw NodeError(
            """
            the cluster accepts replication connections only from \(sources.unique.joinedAsList("and")), but the address \
            of this node is \(address)
            HINT: Select another address with --address, or add the network to postgresql.pg_hba on every node.
            """)
    }

    private func parse() throws(NodeError) -> [IPNetwork] {
        var parsed: [IPNetwork] = []
        for text in networks.flatMap({ $0.split(separator: ",") }) {
            guard let network = IPNetwork(String(text)) else {
                throw NodeError("invalid value \"\(text)\" for --allow-network: expected a network such as 10.0.0.0/24")
            }
            parsed.append(network)
        }
        return parsed.unique
    }

    private static func text(_ network: IPNetwork) -> String { "\(network.address)/\(network.prefixLength)" }
}
