// The `--validate-config` checks that cannot be derived from a setting's value type: addresses, binaries, the data
// directory, and settings that only Patroni checks.

import PatroniClusterModel
import PatroniSupport

/// The validation check for each setting path. The checks are built for a specific configuration, because the check for
/// one setting can depend on the values of other settings.
struct ValueChecksByPath {
    private let tree: JSONObject
    private var checks: [String: ValueCheck] = [
        "thread_pool_size": .integer(5...Int64.max), "restapi.thread_pool_size": .integer(5...Int64.max),
        "thread_stack_size": .customRule {
            ($0.int ?? 0) >= 65_536 && ($0.int ?? 0) % 65_536 == 0 ? nil : "Wrong value"
        },
        "log.traceback_level": .oneOfWords(["DEBUG", "ERROR"], inAnyCase: true),
        "restapi.request_queue_size": .integer(0...4096),
        "restapi.handshake_timeout": .integer(1...Int64.max), "restapi.request_timeout": .integer(1...Int64.max),
        "log.format": .customRule(Self.validationError(forLogFormat:)),
        "restapi.server_tokens": .oneOfWords(["minimal", "productonly", "original"], inAnyCase: true),
        "watchdog.mode": .customRule {
            $0 == false || ["off", "automatic", "required"].contains($0) ? nil : "Wrong value"
        },
        "citus.database": .string, "citus.group": .integer(0...Int64.max),
        // The code that reads these settings validates their values.
        "consul.scheme": .string, "etcd.protocol": .string, "etcd3.protocol": .string,
        "zookeeper.use_ssl": .boolean, "zookeeper.verify": .boolean, "etcd.verify": .boolean, "etcd3.verify": .boolean,
        "exhibitor.hosts": .list(of: .string), "exhibitor.port": .integer(1...65_535),
        "consul.port": .integer(1...65_535),
        "kubernetes.ports": .list(of: .mappingWithRequiredKeys([("name", .string), ("port", .integer(1...65_535))])),
        "kubernetes.retriable_http_codes": .either(.integer(.min ... .max), .list(of: .integer(.min ... .max))),
        "bootstrap.initdb": .list(of: .either(.string, .dictionary)),
        "bootstrap.dcs.member_slots_ttl": .integer(0...Int64.max, isText: true, unit: "s"),
        "bootstrap.dcs.synchronous_node_count": .integer(1...Int64.max, isText: true),
        "bootstrap.dcs.synchronous_mode": .customRule { mode in
            mode.string?.lowercased() == "quorum" || Tags.parseBoolean(mode) != nil
                ? nil : "invalid value for synchronous_mode"
        },
        "bootstrap.dcs.standby_cluster.port": .integer(0...65_535),
        "postgresql.parameters.unix_socket_directories": .string,
        "tags.replicatefrom": .string,
    ]

    /// The checks of `name` and `site` that also apply when the agent starts (NEXT-002, NEXT-060).
    static let identityChecks: [(key: String, check: @Sendable (JSON) -> String?)] = [
        ("name", { $0.string?.lowercased() == MemberName.strictModePlaceholder.text ? "the name is reserved" : nil }),
        ("site", { $0.string?.isEmpty == true ? "Site value can't be empty" : nil }),
    ]

    init(_ tree: JSONObject) {
        self.tree = tree
        for (key, check) in Self.identityChecks where tree[key]?.string != nil { checks[key] = .customRule(check) }
        for flag in ["nofailover", "clonefrom", "noloadbalance", "nosync", "nostream"] {
            checks["tags.\(flag)"] = .boolean
        }
        for priority in ["failover_priority", "sync_priority"] { checks["tags.\(priority)"] = .integer(0...Int64.max) }
        for (name, range) in Schema.bootstrapParameterRanges {
            checks["bootstrap.dcs.postgresql.parameters.\(name)"] = .integer(range, isText: true)
        }
        addAddressChecks()
        addBinaryChecks()
    }

    subscript(path: String) -> ValueCheck? {
        if let check = checks[path] { return check }
        let shared = "bootstrap.dcs."
        let setting =
            path.hasPrefix(shared)
            ? Schema.dynamicSettingsByPath[String(path.dropFirst(shared.count))] : Schema.localSettingsByPath[path]
        return setting.flatMap(ValueCheck.init)
    }

    private mutating func addAddressChecks() {
        for path in ["restapi.listen", "postgresql.listen"] {
            checks[path] = .hostCheck { text in
                // If the address has no port, use PostgreSQL's default port, so that the check never tries to bind to a
                // placeholder port.
                guard let address = HostPortParser.split(text, defaultPort: 5432) else { return nil }
                let hosts = address.host.split(separator: ",").map { $0.trimmed }
                return .portIsFree(hosts: hosts.isEmpty ? ["*"] : hosts, port: address.port)
            }
        }
        // With the embedded DCS all members are on one host, so loopback addresses are valid.
        let isOneMachine = tree["embedded"] != nil
        for path in ["restapi.connect_address", "postgresql.connect_address", "postgresql.proxy_address"] {
            checks[path] = .customRule { value in
                guard let address = value.string.flatMap({ HostPortParser.split($0, defaultPort: 1) }) else {
                    return "contains a wrong value"
                }
                return !isOneMachine && Self.loopbackAndWildcardHosts.contains(address.host)
                    ? "must not contain " + Self.loopbackAndWildcardHosts.map { "\"\($0)\"" }.joined(separator: ", ")
                    : nil
            }
        }
        for (dcs, port) in [("etcd", 2379), ("etcd3", 2379), ("zookeeper", 2181)] {
            let port = tree.value("\(dcs).port")?.int.map { Int(clamping: $0) } ?? port
            let servers = ValueCheck.hostCheck { text in
                let parts = text.split(separator: ",").map { HostPortParser.split(String($0), defaultPort: port) }
                let endpoints = parts.compactMap { $0.map { Endpoint(host: $0.host, port: $0.port) } }
                return endpoints.isEmpty || endpoints.count < parts.count ? nil : .reachable(endpoints)
            }
            checks["\(dcs).host"] = servers
            checks["\(dcs).hosts"] = .oneOrMore(servers)
        }
        checks["consul.host"] = consulHostCheck
    }

    /// Probes the address that the agent would use: `consul.url` replaces the host, and `consul.port` overrides its port.
    private var consulHostCheck: ValueCheck {
        if tree.value("consul.url") != nil { return .string }
        let configuredPort = tree.value("consul.port")?.int ?? 0
        let explicitPort: Int? = configuredPort >= 1 && configuredPort <= 65_535 ? Int(configuredPort) : nil
        return .hostCheck { text in
            guard let address = HostPortParser.split(text, defaultPort: 8500) else { return nil }
            let port = explicitPort ?? address.port
            let isPortInText = HostPortParser.split(text, defaultPort: nil)?.port == port
            let label = isPortInText ? text : "\(text) (port \(port))"
            return .serverIsReachable(Endpoint(host: address.host, port: port), label: label)
        }
    }

    private static let loopbackAndWildcardHosts = ["127.0.0.1", "0.0.0.0", "*", "::1", "localhost"]

    private mutating func addBinaryChecks() {
        let directory = tree.value("postgresql.bin_dir")?.string ?? ""
        for program in Schema.postgresBinaryNames {
            checks["postgresql.bin_name.\(program)"] = .hostCheck { .hasBinary($0, in: directory) }
        }
        let postgres = tree.value("postgresql.bin_name.postgres")?.string ?? "postgres"
        checks["postgresql.data_dir"] = .hostCheck {
            .compatibleDataDirectory($0, binaries: directory, postgres: postgres)
        }
    }

    private static func validationError(forLogFormat value: JSON) -> String? {
        if value.string != nil { return nil }
        guard let fields = value.array else { return "Should be a string or a list" }
        if fields.isEmpty { return "should contain at least one item" }
        let areFields = fields.allSatisfy { field in
            field.string != nil || field.object.map { $0.count == 1 && $0.pairs.first?.value.string != nil } == true
        }
        return areFields ? nil : "each item should be a string or a dictionary with string values"
    }
}
