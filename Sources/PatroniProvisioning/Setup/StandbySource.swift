// The cluster from which `init --standby-of` replicates.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct StandbySource: Sendable {
    private struct Login: Sendable { var kind, username, password: String }

    private let hosts: String
    private let ports: [Int]
    private let slot: String?
    private let ca: String
    private let superuser, replication: Login
    private var parameters: [String: String] = [:]
    private var rules: [HBARule] = []
    private(set) var majorVersion = 0

    /// Connects to the source with both roles, and throws unless this node can replicate from it.
    init(hosts list: String, slot: String?, caFile: FilePath, loader: ConfigurationLoader, on host: Host)
        async throws(NodeError)
    {
        let items = list.split(separator: ",", omittingEmptySubsequences: false).map(\.trimmed)
        let addresses = items.compactMap { Endpoint.splitHostAndPort($0, defaultPort: 5432) }
        guard addresses.count == items.count,
            list.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-_.:[], ".contains($0)) })
        else { throw NodeError("invalid value for --standby-of: expected HOST[:PORT][,...]") }
        (hosts, ports, self.slot) = (addresses.map(\.host).joined(separator: ","), addresses.map(\.port), slot)
        ca = try NodeError.catching { try FileReading.text(caFile) }
        guard ca.contains("-----BEGIN CERTIFICATE-----"), !ca.contains("PRIVATE KEY") else {
            throw NodeError(
                "\"\(caFile)\" is not a CA certificate\nHINT: Copy /etc/patroni/tls/ca.crt from the source.")
        }
        let local = try NodeError.catching { try loader.load(allowsEmpty: true).values }
        superuser = try Self.login("superuser", defaultName: "postgres", in: local)
        replication = try Self.login("replication", defaultName: "replicator", in: local)
        let session = try await connect(as: superuser, caFile, host.time)
        majorVersion = await session.serverVersion / 10000
        try await inspect(session, on: host)
        await session.close()
        await (try await connect(as: replication, caFile, host.time)).close()
    }

    private static func login(_ kind: String, defaultName: String, in local: JSONObject) throws(NodeError) -> Login {
        let section = local["postgresql"]?["authentication"]?[kind]
        guard let password = section?["password"]?.string ?? section?["password"]?.int.map({ String($0) }) else {
            throw NodeError(
                """
                the source's \(kind) password is not set
                HINT: Specify a copy of the source's patroni.yml with --source-config, or set \
                PATRONI_\(kind.uppercased())_PASSWORD.
                """)
        }
        let name = section?["username"]?.string ?? defaultName
        // The name becomes part of `pg_hba` rules.
        try NodeRecord.validateName(name, describedAs: "\(kind) user name")
        return Login(kind: kind, username: name, password: password)
    }

    private func connect(as login: Login, _ caFile: FilePath, _ time: any TimeSource) async throws(NodeError)
        -> SQLConnection
    {
        var connection: ConnectionString = [
            "host": hosts, "port": portList, "user": login.username, "password": login.password, "dbname": "postgres",
            "sslmode": "verify-full", "sslrootcert": caFile.string,
        ]
        if login.kind == "replication" {
            connection["replication"] = "true"
        } else if ports.count > 1 {
            var primary = connection
            primary["target_session_attrs"] = "read-write"
            if let session = try? await SQLConnection.open(primary, by: time.now + .seconds(30), time: time) {
                return session
            }
        }
        do throws(SQLError) {
            return try await SQLConnection.open(connection, by: time.now + .seconds(30), time: time)
        } catch {
            throw NodeError(
                """
                could not connect to the source as \(login.kind) "\(login.username)": \(error)
                HINT: Check the addresses, the credentials, the CA certificate and the source's pg_hba rules.
                """)
        }
    }

    private var portList: String { ports.map(String.init).joined(separator: ",") }

    private mutating func inspect(_ session: SQLConnection, on host: Host) async throws(NodeError) {
        func rows(_ sql: String) async throws(NodeError) -> [SQLRow] {
            do throws(SQLError) { return try await session.query(sql, by: host.time.now + .seconds(30)) } catch {
                throw NodeError("could not query the source: \(error)")
            }
        }
        for row in try await rows("SELECT name, setting FROM pg_catalog.pg_settings") {
            parameters[row[0] ?? ""] = row[1]
        }
        rules = try await rows(
            """
            SELECT concat_ws(' ', type, array_to_string(database, ','), array_to_string(user_name, ','), address, netmask,
             auth_method) FROM pg_catalog.pg_hba_file_rules
            """
        ).compactMap { HBARule($0[0] ?? "") }
        let slots = try await rows(
            "SELECT slot_name FROM pg_catalog.pg_replication_slots WHERE slot_type = 'physical' AND NOT active")
        if let slot, !slots.contains(where: { $0[0] == slot }) {
            throw NodeError(
                """
                the source has no unused physical replication slot "\(slot)"
                HINT: On the source, run "patronictl edit-config -s slots.\(slot).type=physical".
                """)
        }
        for row in try await rows("SELECT datcollate FROM pg_database UNION SELECT datctype FROM pg_database") {
            let locale = row[0] ?? "C"
            if try await host.tools.run(["env", "LC_ALL=\(locale)", "sh", "-c", "locale 2>&1"]).hasPrefix("LANG") {
                continue
            }
            throw NodeError("the source uses locale \"\(locale)\", which is not installed on this node")
        }
        for row in try await rows("SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE oid >= 16384") {
            let location = FilePath(row[0] ?? "")
            let isWritable = try await host.toolsAsPostgresUser.succeeds(["test", "-O", location.string])
            if location.isRelative || isWritable && OwnedFile.isEmptyOrMissing(location) { continue }
            throw NodeError(
                """
                the source has a tablespace in "\(location)"
                HINT: On every node, create that directory, empty and owned by "postgres".
                """)
        }
    }

    /// Gives the rules of `init` the source's role names. Returns whether it has also restricted them to the source's networks.
    static func adaptRules(
        in settings: inout JSONObject, to source: [HBARule], superuser: String, replication: String, systemUser: String
    ) -> Bool {
        let isRestricted = AllowedNetworks.inherit(from: source, superuser: superuser, in: &settings)
        // Peer authentication admits the agent only if its role is named like the operating system user.
        var lines = superuser == systemUser ? [] : ["local all \(superuser) scram-sha-256"]
        lines += (settings["postgresql"]?["pg_hba"]).stringArray.map { line in
            guard var rule = HBARule(line), rule.user != "all" else { return line }
            rule.user = rule.isForReplication ? replication : superuser
            return rule.text
        }
        // The source's nodes connect to this cluster after a site switchover.
        for rule in source where isRestricted && rule.admits && (rule.isForReplication || rule.user == superuser) {
            let target = rule.isForReplication ? "replication \(replication)" : "all \(superuser)"
            lines.append("hostssl \(target) \(rule.address) scram-sha-256")
        }
        settings.set(JSON(strings: lines.unique), at: ["postgresql", "pg_hba"])
        return isRestricted
    }

    /// Configures the first member as the standby leader. Returns lines for the description of the plan.
    func apply(to plan: inout SetupPlan, _ layout: NodeLayout) -> [String] {
        plan.pemFiles[SiteTrust.otherCAFileName] = ca
        for login in [superuser, replication] {
            let section: JSON = [
                "username": .string(login.username), "password": .string(login.password),
                "sslrootcert": .string(SiteTrust(layout: layout).bothCAs.string),
            ]
            plan.settings.apply(patch: ["postgresql": ["authentication": .object([login.kind: section])]])
        }
        let isRestricted = Self.adaptRules(
            in: &plan.settings, to: rules, superuser: superuser.username, replication: replication.username,
            systemUser: layout.postgresUser)
        var section: JSONObject = [
            "host": .string(hosts), "port": Set(ports).count == 1 ? .int(Int64(ports[0])) : .string(portList),
        ]
        if let slot {
            section["primary_slot_name"] = .string(slot)
            // The source uses this slot if the two clusters exchange their roles.
            plan.settings.set(
                ["type": "physical", "cluster_type": "primary"], at: ["bootstrap", "dcs", "slots", slot])
        }
        plan.settings.set(.object(section), at: ["bootstrap", "dcs", "standby_cluster"])
        let inherited = InheritedParameters(parameters)
        inherited.apply(to: &plan.settings)
        var lines = ["replicate from \(hosts) as a read-only standby cluster, with the source's PostgreSQL passwords"]
        lines += inherited.values.pairs.map { "set \($0.key) to \(parameters[$0.key] ?? ""), as on the source" }
        if isRestricted {
            lines.append("accept PostgreSQL connections only from the members and the source's networks")
        }
        if slot == nil {
            lines.append("WARNING: without --source-slot, the source can remove WAL that is still needed")
        }
        if let libraries = parameters["shared_preload_libraries"], !libraries.isEmpty {
            lines.append("WARNING: the source preloads \"\(libraries)\", which must be installed on every node")
        }
        return lines
    }
}
