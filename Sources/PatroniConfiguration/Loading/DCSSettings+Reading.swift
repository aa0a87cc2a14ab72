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
                throw ConfigurationError("no section of a configuration store found, expected one of \(available)")
            }
            throw ConfigurationError(
                "\(missing.joined(separator: ", ")): only Patroni itself can use this store, expected one of \(available)."
                    + " For members that are all on one machine it is embedded; docs/migration.md tells how to move a cluster"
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
            throw ConfigurationError("\(kind): expected names with values")
        }
        let reader = SettingsReader(tree)
        switch kind {
        case "embedded":
            guard let path = reader.path("embedded.path") else {
                throw ConfigurationError(
                    "embedded.path is not defined: the file that the members on this machine share")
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
                "\(other) and \(kind) are both there, and Patroni would use \(other): members with different stores would each"
                    + " have a primary. Remove the section that is not used")
        }
        // Reject `citus.group` without `citus.database`. Patroni ignores such an incomplete section, which would merge
        // all Citus groups into one cluster.
        if let group = tree.value("citus.group"), CitusSettings(SettingsReader(tree)) == nil {
            throw ConfigurationError(
                "citus.group is \(group.pythonText), but citus.database is not set: without both there are no groups, and all"
                    + " members would share one leader key. Set citus.database, or remove citus")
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
            throw ConfigurationError("\(section): no server is named, expected host, hosts, url, srv or proxy")
        }
        tls.caFile = reader.path("\(section).cacert")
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
                "\(section).hosts: '\(text)' is not allowed, expected host or host:port, the port from 1 to 65535")
        }
        return Endpoint(host: split.host, port: split.port)
    }

    private mutating func read(
        url text: String, setting: String, password: String?, defaultPort: Int
    ) throws(ConfigurationError) {
        let message = "\(setting): '\(text)' is not allowed, expected http(s)://[user:password@]host[:port]"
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
