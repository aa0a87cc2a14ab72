// Builds the configuration for the first member of a new cluster, and for a joining member.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport
import SystemPackage

struct MemberConfigurationBuilder: Sendable {
    let layout: NodeLayout
    let name: String
    let address: String
    var site: Site?

    /// The PostgreSQL settings that differ between nodes.
    struct PostgresInstallation: Sendable {
        var dataDirectory: FilePath
        var binDirectory: FilePath
        var port: Int
    }

    struct Passwords: Sendable { var superuser, replication, restAPI: String }

    static let dcsSectionNames = ["etcd3", "consul", "zookeeper"]

    /// Returns the configuration of the first member. `dcs` is the configuration section for an external DCS, or nil if
    /// the cluster runs its own etcd.
    func firstMemberConfiguration(
        scope: String, _ database: PostgresInstallation, _ passwords: Passwords, dcs: JSONObject?, locale: String
    )
        -> JSONObject
    {
        var tree: JSONObject = [
            "scope": .string(scope),
            "restapi": ["authentication": ["username": "admin", "password": .string(passwords.restAPI)]],
            "bootstrap": [
                "dcs": [
                    "ttl": 30, "loop_wait": 10, "retry_timeout": 10, "failsafe_mode": true,
                    "synchronous_mode": "quorum",
                    "sealed_failover_silence": 2, "manage_synchronized_standby_slots": true,
                    "postgresql": ["use_pg_rewind": true],
                ],
                "initdb": [["encoding": "UTF8"], ["locale": .string(locale)], "data-checksums"],
            ],
            "postgresql": [
                "authentication": [
                    "superuser": ["username": "postgres", "password": .string(passwords.superuser)],
                    "replication": [
                        "username": "replicator", "password": .string(passwords.replication), "sslmode": "require",
                    ],
                ],
                "pg_hba": [
                    "local all all peer", "host all all all scram-sha-256",
                    "hostssl replication replicator all scram-sha-256",
                ],
            ],
        ]
        tree.apply(patch: dcs ?? etcdSection([layout.etcdClientURL(at: address)]))
        tree.apply(patch: nodeSpecificSettings(database))
        return tree
    }

    /// Returns the configuration of a joining member. The credentials, authentication rules and DCS settings are copied
    /// from the member that sent `bundle`.
    func joiningMemberConfiguration(_ bundle: JoinBundle, _ database: PostgresInstallation) -> JSONObject {
        let peerSettings = bundle.peerConfiguration
        var tree = JSONObject()
        let postgresKeys =
            ["authentication", "use_unix_socket", "rewind", "pg_hba_admits_members"]
            + ["pg_hba", "pg_ident", "parameters"].flatMap(ServerRole.variants)
        let shared =
            [
                "scope", "namespace", "restapi.authentication", "ctl.authentication", "notifications",
                "virtual_ip.address", "certificate.dns_names",
            ]
            + Self.dcsSectionNames
            + postgresKeys.map { "postgresql.\($0)" }
        for path in shared.map({ $0.split(separator: ".").map(String.init)[...] }) {
            if let value = peerSettings.value(at: path) { tree.set(value, at: path) }
        }
        for key in ServerRole.variants(of: "parameters") {
            for name in tree["postgresql"]?[key]?.object?.keys ?? [] where Self.isNodeSpecific(name) {
                tree.set(.none, at: ["postgresql", key, name])
            }
        }
        if bundle.etcdMembers.isEmpty {
            for (path, name) in Self.dcsCertificateFiles(in: peerSettings) {
                tree.set(.string(layout.certificateDirectory.appending(name).string), at: path[...])
            }
        } else {
            tree.apply(
                patch: etcdSection(bundle.etcdMembers.compactMap(\.clientURL) + [layout.etcdClientURL(at: address)]))
        }
        tree.apply(patch: nodeSpecificSettings(database))
        return tree
    }

    /// Returns whether a PostgreSQL parameter depends on files that other nodes do not have.
    static func isNodeSpecific(_ parameter: String) -> Bool {
        parameter == "ssl" || parameter.hasSuffix("_file") || parameter.hasPrefix("ssl_passphrase")
            || ["ssl_crl_dir", "stats_temp_directory"].contains(parameter)
    }

    /// Returns each DCS setting that refers to a certificate file, together with the name that the file gets on a
    /// joining node.
    static func dcsCertificateFiles(in tree: JSONObject) -> [(path: [String], name: String)] {
        dcsSectionNames.flatMap { dcs in
            ["cacert", "cert", "key"].filter { tree[dcs]?[$0]?.string != nil }.map {
                ([dcs, $0], "\(dcs)-\($0).pem")
            }
        }
    }

    private func etcdSection(_ urls: [String]) -> JSONObject {
        let hosts = Set(urls).sorted().map { String($0.trimmingPrefix("https://")) }
        let identity = JSON.string(layout.memberCertificateAndKeyFile.string)
        return [
            "etcd3": [
                "hosts": JSON(strings: hosts), "protocol": "https", "cacert": .string(layout.caCertificate.string),
                "cert": identity,
                "key": identity,
            ]
        ]
    }

    private func nodeSpecificSettings(_ database: PostgresInstallation) -> JSONObject {
        let identity = JSON.string(layout.memberCertificateAndKeyFile.string)
        return [
            "name": .string(name), "site": JSON(site?.text),
            "restapi": [
                "listen": .string("*:\(layout.ports.restAPI)"),
                "connect_address": .string("\(Endpoint(host: address, port: layout.ports.restAPI))"),
                "certfile": identity,
            ],
            "ctl": ["cacert": .string(layout.caCertificate.string), "certfile": identity],
            "postgresql": [
                "listen": .string("*:\(database.port)"),
                "connect_address": .string("\(Endpoint(host: address, port: database.port))"),
                "data_dir": .string(database.dataDirectory.string), "bin_dir": .string(database.binDirectory.string),
                "parameters": ["ssl": "on", "ssl_cert_file": identity, "ssl_key_file": identity],
            ],
        ]
    }
}
