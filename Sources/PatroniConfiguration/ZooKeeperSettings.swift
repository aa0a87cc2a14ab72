// The `zookeeper` and `exhibitor` sections (CFG-158 to CFG-164).

import PatroniClusterModel
import PatroniSupport
import SystemPackage

/// The ZooKeeper connection settings and the ACLs of the znodes that the agent writes.
package struct ZooKeeperSettings: Sendable, Equatable {
    package enum Servers: Sendable, Equatable {
        case listed([Endpoint])
        /// The server addresses are obtained from Exhibitor.
        case exhibitor(ExhibitorSettings)
    }

    /// An ACL entry that the agent sets on every znode that it creates.
    package struct ACLEntry: Sendable, Hashable {
        /// ZooKeeper's permission bits: read 1, write 2, create 4, delete 8, admin 16.
        package var permissions: Int32
        package var scheme: String
        package var name: String

        package static let fullAccessForAnyone = ACLEntry(permissions: 31, scheme: "world", name: "anyone")

    }

    package struct AuthData: Sendable, Hashable {
        package var scheme: String
        package var secret: String

    }

    package var servers: Servers
    /// The prefix of all znode paths. It is either empty or starts with a slash.
    package var chrootPath = ""
    package var usesTLS = false
    package var tls = ClientTLSSettings()
    package var aclEntries = [ACLEntry.fullAccessForAnyone]
    package var authData: [AuthData] = []

    package init(servers: Servers) { self.servers = servers }
}

package struct ExhibitorSettings: Sendable, Equatable {
    package var hosts: [String]
    package var port: Int
    package var pollInterval: Duration

}

extension ZooKeeperSettings {
    /// Reads the section named `section`, which is `zookeeper` or `exhibitor`. The `exhibitor` section accepts the
    /// ZooKeeper connection settings in addition to the Exhibitor settings.
    init(_ reader: SettingsReader, _ section: String) throws(ConfigurationError) {
        if section == "exhibitor" {
            let hosts = reader.list("exhibitor.hosts") ?? []
            guard !hosts.isEmpty, let port = reader.integer("exhibitor.port") else {
                throw ConfigurationError("settings \"exhibitor.hosts\" and \"exhibitor.port\" are both required")
            }
            let interval = Duration.seconds(reader.integer("exhibitor.poll_interval") ?? 300)
            self.init(servers: .exhibitor(ExhibitorSettings(hosts: hosts, port: port, pollInterval: interval)))
        } else {
            let (endpoints, root) = try Self.endpoints(reader.list("zookeeper.hosts") ?? [])
            self.init(servers: .listed(endpoints))
            self.chrootPath = root
        }
        usesTLS = reader.flag("\(section).use_ssl")
        tls = Self.tls(reader, section)
        let table = reader.mapping("\(section).set_acls")
        if !table.pairs.isEmpty { aclEntries = try table.pairs.map(Self.parseACLEntry) }
        authData = reader.stringPairs(in: "\(section).auth_data").map { AuthData(scheme: $0.name, secret: $0.value) }
    }

    /// Parses a host list such as `a:2181,b:2181/root`. The optional path after the last host is the chroot path for
    /// all hosts.
    private static func endpoints(_ hosts: [String]) throws(ConfigurationError) -> ([Endpoint], root: String) {
        let text = hosts.joined(separator: ",")
        let addresses = text.prefix { $0 != "/" }
        let root = text.dropFirst(addresses.count).split(separator: "/").joined(separator: "/")
        var endpoints: [Endpoint] = []
        for address in addresses.split(separator: ",") {
            guard let split = HostPortParser.split(String(address), defaultPort: 2181), !split.host.isEmpty,
                !split.host.contains(" ")
            else {
                throw ConfigurationError(
                    """
                    invalid value "\(Redaction.redactURL(String(address)))" for setting "zookeeper.hosts": expected \
                    host or host:port, with a port from 1 to 65535
                    """
                )
            }
            endpoints.append(Endpoint(host: split.host, port: split.port))
        }
        if endpoints.isEmpty {
            throw ConfigurationError(
                "no ZooKeeper server is configured: setting \"zookeeper.hosts\" is missing or empty")
        }
        return (endpoints, root.isEmpty ? "" : "/" + root)
    }

    private static func tls(_ reader: SettingsReader, _ section: String) -> ClientTLSSettings {
        var tls = ClientTLSSettings()
        tls.caFile = reader.path("\(section).cacert")
        tls.verifiesServer = reader.flag("\(section).verify")
        tls.identity = reader.tlsIdentity(
            "\(section).cert", key: "\(section).key", password: "\(section).key_password")
        return tls
    }

    private static let permissionBits: [String: Int32] = [
        "READ": 1, "WRITE": 2, "CREATE": 4, "DELETE": 8, "ADMIN": 16, "ALL": 31,
    ]
    private static let aclSchemes = ["x509", "digest", "sasl", "ip", "world", "auth"]

    /// Parses an ACL entry. `CN=pg1: [ALL]` grants permissions to a certificate's subject, and `digest:user:hash:
    /// [READ]` to a client that authenticates with that digest.
    private static func parseACLEntry(_ pair: (key: String, value: JSON)) throws(ConfigurationError) -> ACLEntry {
        var rights: Int32 = 0
        for word in Setting.stringList(from: pair.value) ?? [] {
            guard let right = Self.permissionBits[word.uppercased()] else {
                throw ConfigurationError(
                    """
                    invalid ZooKeeper permission "\(word)" in setting "set_acls": expected CREATE, READ, WRITE, \
                    DELETE, ADMIN or ALL
                    """
                )
            }
            rights |= right
        }
        let parts = pair.key.split(separator: ":", maxSplits: 1)
        if parts.count == 2, aclSchemes.contains(String(parts[0])) {
            return ACLEntry(permissions: rights, scheme: String(parts[0]), name: String(parts[1]))
        }
        return ACLEntry(permissions: rights, scheme: "x509", name: pair.key)
    }
}
