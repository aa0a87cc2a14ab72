// Reads the DCS type and its connection settings from a configuration.

import PatroniClusterModel
import PatroniSupport
import SystemPackage

extension DCSSettings {
    /// Whether `tree` has a DCS section, valid or not.
    package static func isConfigured(in tree: JSONObject) -> Bool {
        (Schema.supportedDCSTypes + Schema.unsupportedDCSTypes).contains { tree[$0]?.isFalsy == false }
    }

    /// Reads the first supported DCS section in `tree`. Throws if there is no supported section, for example if the
    /// only one is `raft`, which only Patroni supports.
    package init(tree: JSONObject) throws(ConfigurationError) {
        let available = Schema.supportedDCSTypes.joined(separator: ", ")
        guard let kind = Schema.supportedDCSTypes.first(where: { tree[$0]?.isFalsy == false }) else {
            let missing = Schema.unsupportedDCSTypes.filter { tree[$0]?.isFalsy == false }
            if missing.isEmpty {
                throw ConfigurationError("no DCS is configured: expected one of the sections \(available)")
            }
            throw ConfigurationError(
                """
                DCS type "\(missing.joined(separator: ", "))" is not supported: expected one of \(available). \
                HINT: Use "embedded" if all members run on one host. See docs/migration.md for how to move a \
                cluster to another DCS.
                """
            )
        }
        try Self.rejectAmbiguousDCS(tree, kind)
        let problems = Schema.problems(
            in: tree,
            settings: (Schema.dcsSettings + Schema.kubernetesSettings).filter {
                $0.path.hasPrefix(kind + ".") || $0.path == kind
            })
        if !problems.isEmpty { throw ConfigurationError(problems) }
        guard tree[kind]?.object != nil else {
            throw ConfigurationError("invalid value for setting \"\(kind)\": expected a mapping")
        }
        let reader = SettingsReader(tree)
        switch kind {
        case "embedded":
            guard let path = reader.path("embedded.path") else {
                throw ConfigurationError(
                    """
                    required setting "embedded.path" is missing. HINT: Specify the path of the DCS file that all \
                    members on this host share.
                    """
                )
            }
            self = .embedded(EmbeddedStoreSettings(path: path))
        case "consul": self = .consul(try ConsulSettings(reader))
        case "kubernetes": self = .kubernetes(try KubernetesSettings(reader))
        case "zookeeper", "exhibitor": self = .zookeeper(try ZooKeeperSettings(reader, kind))
        case "etcd": self = .etcd(try Etcd3Settings(reader, "etcd"))
        default: self = .etcd3(try Etcd3Settings(reader, "etcd3"))
        }
    }

    /// Returns the settings of the DCS sections that are configured but not in use. Invalid sections are omitted,
    /// because a cluster could never have run with them.
    static func configuredButUnused(in tree: JSONObject) -> [DCSSettings] {
        let sections = Schema.supportedDCSTypes.filter { tree[$0]?.isFalsy == false }
        return sections.dropFirst().compactMap { section in
            var alone = tree
            for other in Schema.supportedDCSTypes + Schema.unsupportedDCSTypes where other != section {
                alone[other] = nil
            }
            return try? DCSSettings(tree: alone)
        }
    }

    /// Throws if the configuration is ambiguous about the DCS or the Citus group. Otherwise members could use the wrong
    /// leader key, which would cause split-brain.
    private static func rejectAmbiguousDCS(_ tree: JSONObject, _ kind: String) throws(ConfigurationError) {
        // Patroni uses the first section in alphabetical order, even an empty one, and it does not support `embedded`.
        let others = (Schema.unsupportedDCSTypes + Schema.supportedDCSTypes).filter { $0 != "embedded" }.sorted()
        if kind != "embedded", let other = others.first(where: { tree[$0] != nil && $0 < kind }) {
            throw ConfigurationError(
                """
                conflicting DCS sections "\(other)" and "\(kind)": Patroni would use "\(other)", but patroni-swift \
                would use "\(kind)". Members that use different DCS types can cause split-brain. HINT: Remove the \
                unused section.
                """
            )
        }
        // Reject `citus.group` without `citus.database`. Patroni ignores such an incomplete section, which would merge
        // all Citus groups into one cluster.
        if let group = tree.value("citus.group"), CitusSettings(SettingsReader(tree)) == nil {
            throw ConfigurationError(
                """
                setting "citus.group" is \(group.pythonText), but "citus.database" is not set, so all Citus groups \
                would compete for the same leader lock. HINT: Set "citus.database", or remove the "citus" section.
                """
            )
        }
    }
}

extension Etcd3Settings {
    init(_ reader: SettingsReader, _ section: String) throws(ConfigurationError) {
        let defaultPort = reader.integer("\(section).port") ?? 2379
        self.init(endpoints: [])
        usesTLS = reader.text("\(section).protocol")?.lowercased() == "https"
        credentials = reader.credentials(section)
        usesOnlyConfiguredEndpoints = reader.flag("\(section).use_proxies")
        let password = reader.nonEmptyText("\(section).password")
        if let text = reader.nonEmptyText("\(section).proxy") {
            try read(url: text, setting: "\(section).proxy", password: password, defaultPort: defaultPort)
            usesOnlyConfiguredEndpoints = true
        } else if let text = reader.nonEmptyText("\(section).url") {
            try read(url: text, setting: "\(section).url", password: password, defaultPort: defaultPort)
        } else {
            for host in reader.list("\(section).hosts") ?? reader.list("\(section).host") ?? [] {
                endpoints.append(try Self.parseEndpoint(host, section: section, defaultPort: defaultPort))
            }
        }
        if reader.nonEmptyText("\(section).proxy") == nil, let domain = reader.nonEmptyText("\(section).srv") {
            srvDiscoveryDomain = SRVDiscoveryDomain(name: domain, suffix: reader.nonEmptyText("\(section).srv_suffix"))
        }
        if endpoints.isEmpty, srvDiscoveryDomain == nil {
            throw ConfigurationError(
                "no etcd server is configured in section \"\(section)\": expected host, hosts, url, srv or proxy")
        }
        tls.caFile = reader.path("\(section).cacert")
        tls.verifiesServer = reader.flag("\(section).verify")
        tls.identity = reader.tlsIdentity("\(section).cert", key: "\(section).key")
    }

    private static func parseEndpoint(
        _ text: String, section: String, defaultPort: Int
    ) throws(ConfigurationError) -> Endpoint {
        var bare = Substring(text)
        for scheme in ["http://", "https://"] where bare.hasPrefix(scheme) { bare = bare.dropFirst(scheme.count) }
        while bare.hasSuffix("/") { bare.removeLast() }
        guard let split = HostPortParser.split(String(bare), defaultPort: defaultPort), !split.host.isEmpty,
            !split.host.contains(" "), !split.host.contains(",")
        else {
            throw ConfigurationError(
                """
                invalid value "\(Redaction.redactURL(text))" for setting "\(section).hosts": expected host or \
                host:port, with a port from 1 to 65535
                """
            )
        }
        return Endpoint(host: split.host, port: split.port)
    }

    private mutating func read(
        url text: String, setting: String, password: String?, defaultPort: Int
    ) throws(ConfigurationError) {
        let shown = Redaction.redactURL(text)
        let message =
            "invalid value \"\(shown)\" for setting \"\(setting)\": expected http(s)://[user:password@]host[:port]"
        var rest: Substring
        if text.hasPrefix("https://") {
            usesTLS = true
            rest = text.dropFirst("https://".count)
        } else if text.hasPrefix("http://") {
            usesTLS = false
            rest = text.dropFirst("http://".count)
        } else {
            throw ConfigurationError(message)
        }
        if let slash = rest.firstIndex(of: "/") { rest = rest[..<slash] }
        if let at = rest.lastIndex(of: "@") {
            let login = rest[..<at].split(separator: ":", maxSplits: 1).map(String.init)
            // The password can be set separately, for example by an environment variable.
            if let name = login.first, let secret = login.count == 2 ? login[1] : password {
                credentials = Credentials(username: name, password: secret)
            }
            rest = rest[rest.index(after: at)...]
        }
        guard let split = HostPortParser.split(String(rest), defaultPort: defaultPort), !split.host.isEmpty else {
            throw ConfigurationError(message)
        }
        endpoints = [Endpoint(host: split.host, port: split.port)]
    }
}
