// The local configuration as types: what the file and the environment said, checked.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// One member's configuration. ``ConfigurationLoader`` makes it; every value here has passed its check.
package struct AgentConfiguration: Sendable, Equatable {
    /// The cluster's name (`scope`).
    package var scope: String
    package var name: MemberName
    /// Without slashes; default `service`.
    package var namespace = "service"
    package var restAPI: RestAPISettings
    package var control = ControlSettings()
    package var postgres: PostgresSettings
    /// Nil: this member never creates a cluster (CFG-122).
    package var bootstrap: BootstrapSettings?
    package var store: StoreSettings
    /// Stores that the configuration names besides the one in use: the cluster's keys may have been there earlier.
    package var otherStores: [StoreSettings] = []
    package var log = LogSettings()
    package var flightRecord: FlightRecordSettings
    package var fencer = FencerMode.automatic
    package var watchdog = WatchdogSettings()
    package var tags = Tags()
    package var notifications = NotificationSettings()

    /// Nil: the cluster has no Citus groups.
    package var citus: CitusSettings? { postgres.citus }
    package var cluster: ClusterID { ClusterID(namespace: namespace, scope: scope, group: citus?.group) }

    package init(
        scope: String, name: MemberName, restAPI: RestAPISettings, postgres: PostgresSettings, store: StoreSettings
    ) {
        self.scope = scope
        self.name = name
        self.restAPI = restAPI
        self.postgres = postgres
        self.store = store
        flightRecord = FlightRecordSettings(path: postgres.dataDirectory.appendingSuffix(FlightRecordSettings.suffix))
    }
}

/// `fencer.mode`: whether a separate process ends PostgreSQL when its lease ends and the agent can't.
package enum FencerMode: String, Sendable, Equatable {
    case automatic, off
    /// Without the fencer this member is not promoted.
    case required
}

/// `flight_record`: this member's changes, as lines of JSON.
package struct FlightRecordSettings: Sendable, Equatable {
    package var isEnabled = true
    /// Default: beside the log file, else beside the data directory, so that a new copy of the data doesn't remove it.
    package var path: FilePath
    /// In bytes. One older file is kept besides.
    package var size = 10_000_000

    static let suffix = ".flight.jsonl"

}

/// `restapi` (CFG-066 to CFG-081).
package struct RestAPISettings: Sendable, Equatable {
    /// An empty host or `*` means all addresses.
    package var listen: Endpoint
    package var connectAddress: Endpoint
    package var credentials: Credentials?
    /// Nil: plain HTTP.
    package var tls: ServerTLSSettings?
    package var allowlist: [String] = []
    package var allowlistIncludesMembers = false
    package var extraHeaders: [(name: String, value: String)] = []
    package var extraHeadersTLS: [(name: String, value: String)] = []
    /// Listen backlog; nil: the system's maximum.
    package var requestQueueSize: Int?
    /// `original`, `minimal` or `productonly`, lower-cased.
    package var serverTokens = "original"

    package init(listen: Endpoint, connectAddress: Endpoint) {
        self.listen = listen
        self.connectAddress = connectAddress
    }

    /// Any client that reaches the port may change everything.
    package var isOpenToAll: Bool {
        let asksForCertificates = tls.map { $0.verifyClient != .none } ?? false
        return credentials == nil && allowlist.isEmpty && !allowlistIncludesMembers && !asksForCertificates
    }

    /// The address that the store gives to other members (DCS-013).
    package var apiURL: String { "\(tls == nil ? "http" : "https")://\(connectAddress)/patroni" }

    package static func == (left: Self, right: Self) -> Bool {
        left.listen == right.listen && left.connectAddress == right.connectAddress
            && left.credentials == right.credentials && left.tls == right.tls && left.allowlist == right.allowlist
            && left.allowlistIncludesMembers == right.allowlistIncludesMembers
            && left.extraHeaders.elementsEqual(right.extraHeaders, by: ==)
            && left.extraHeadersTLS.elementsEqual(right.extraHeadersTLS, by: ==)
            && left.requestQueueSize == right.requestQueueSize && left.serverTokens == right.serverTokens
    }
}

package struct Credentials: Sendable, Equatable {
    package var username: String
    package var password: String

    package init(username: String, password: String) {
        self.username = username
        self.password = password
    }
}

/// A certificate with its key, as files.
package struct TLSIdentity: Sendable, Equatable {
    package var certificateFile: FilePath
    /// Nil: the key is in the certificate's file.
    package var keyFile: FilePath?
    package var keyPassword: String?

    package init(certificateFile: FilePath, keyFile: FilePath? = nil, keyPassword: String? = nil) {
        self.certificateFile = certificateFile
        self.keyFile = keyFile
        self.keyPassword = keyPassword
    }
}

/// A certificate with its key, as PEM texts.
package struct TLSIdentityText: Sendable, Equatable {
    package var certificate: [UInt8]
    package var key: [UInt8]

    package init(certificate: [UInt8], key: [UInt8]) {
        self.certificate = certificate
        self.key = key
    }
}

package struct ServerTLSSettings: Sendable, Equatable {
    package enum ClientVerification: String, Sendable, Equatable { case none, optional, required }

    package var identity: TLSIdentity
    package var clientAuthorities: FilePath?
    package var verifyClient = ClientVerification.none
    package var ciphers: String?

    package init(identity: TLSIdentity) { self.identity = identity }
}

/// TLS settings of the agent as a client: for members' REST APIs and for stores.
package struct ClientTLSSettings: Sendable, Equatable {
    /// CA bundle; nil: the system's.
    package var authorities: FilePath?
    package var identity: TLSIdentity?
    /// The CA bundle's text where there is no file (a kubeconfig's `certificate-authority-data`); it wins over the file.
    package var authoritiesText: [UInt8]?
    /// The certificate's and the key's texts, both PEM.
    package var identityText: TLSIdentityText?
    /// False: any certificate is accepted (`ctl.insecure`, CFG-083; API-205).
    package var verifiesServer = true
    package var verifiesHostname = true

    package init() {}
}

/// `ctl` (CFG-082 to CFG-085), falling back to `restapi` where Patroni does.
package struct ControlSettings: Sendable, Equatable {
    package var credentials: Credentials?
    package var tls = ClientTLSSettings()
    package var isInsecure = false

    package init() {}
}

/// `postgresql` (CFG-086 to CFG-121). Dynamic values are already merged into settings that both sides may have.
package struct PostgresSettings: Sendable, Equatable {
    /// As written in the file: addresses, comma separated (`listen_addresses`).
    package var listenAddresses: String
    package var port: Int
    package var connectAddress: Endpoint
    package var proxyAddress: Endpoint?
    package var dataDirectory: FilePath
    /// Default: the data directory.
    package var configDirectory: FilePath
    package var configBaseName = "postgresql"
    /// Empty: programs are looked up in PATH.
    package var binDirectory: FilePath = ""
    /// Custom program names, `pg_ctl` → `pg_ctl15`.
    package var programNames: [String: String] = [:]
    /// Default `~/pgpass`.
    package var passfile: FilePath
    package var database = "postgres"
    package var superuser = PostgresUser()
    package var replication = PostgresUser()
    /// Nil: pg_rewind logs in as the superuser.
    package var rewind: PostgresUser?
    /// PostgreSQL's parameters: local values over dynamic ones, protected parameters removed or checked (CFG-016 to
    /// CFG-023).
    package var parameters: JSONObject = [:]
    /// Parameters that only Patroni sets, after checks (CFG-234 to CFG-248), without listen_addresses, port and
    /// cluster_name.
    package var controlledParameters: JSONObject = [:]
    /// Nil: pg_hba.conf is not changed.
    package var hba: [String]?
    package var ident: [String]?
    package var customConfigurationFile: FilePath?
    package var recoveryConfiguration: JSONObject = [:]
    package var usesUnixSocket = false
    package var usesUnixSocketForReplication = false
    /// How long the agent waits for a start.
    package var startTimeout: Duration = .seconds(60)
    package var callbacks: [String: String] = [:]
    /// Ways to create a replica, tried in this order.
    package var replicaMethods: [String] = ["basebackup"]
    /// Every other sub-section by name: replica methods with their `command` and options, `basebackup` options.
    package var methods: [String: JSON] = [:]
    package var prePromote: String?
    package var beforeStop: String?
    /// Citus needs some parameters of its own.
    package var citus: CitusSettings?
    package var lostWAL = LostWALSettings()

    package init(
        listenAddresses: String, port: Int, connectAddress: Endpoint, dataDirectory: FilePath, passfile: FilePath
    ) {
        self.listenAddresses = listenAddresses
        self.port = port
        self.connectAddress = connectAddress
        self.dataDirectory = dataDirectory
        self.configDirectory = dataDirectory
        self.passfile = passfile
    }
}

/// `postgresql.lost_wal`: what is kept of WAL that the cluster does not have.
package struct LostWALSettings: Sendable, Equatable {
    /// Nil: beside the data directory.
    package var directory: FilePath?
    /// In bytes, all together; 0: only what it tells is kept.
    package var size = 1 << 30
    package var days = 30

    package init() {}
}

/// A login to PostgreSQL (CFG-028).
package struct PostgresUser: Sendable, Equatable {
    /// Empty: the operating system's user (superuser only).
    package var username = ""
    package var password: String?
    /// sslmode, sslcert, … as libpq names them.
    package var options: [String: String] = [:]

    package init() {}
}

/// `bootstrap` (CFG-122 to CFG-132).
package struct BootstrapSettings: Sendable, Equatable {
    /// The initial dynamic configuration.
    package var dcs: JSONObject = [:]
    /// `initdb` or the name of a section in ``methods``.
    package var method = "initdb"
    package var isCustom: Bool { method != "initdb" }
    package var initdb: [ToolOption] = []
    package var methods: [String: JSON] = [:]
    package var hba: [String] = []
    package var postBootstrap: String?

    package init() {}
}

/// `--name` or `--name=value` for initdb and pg_basebackup (CFG-047).
package struct ToolOption: Sendable, Hashable {
    package var name: String
    package var value: String?

    package init(_ name: String, _ value: String? = nil) {
        self.name = name
        self.value = value
    }

    package var argument: String { value.map { "--\(name)=\($0)" } ?? "--\(name)" }
}

/// Which store, and how to reach it.
package enum StoreSettings: Sendable, Equatable {
    case consul(ConsulSettings)
    /// etcd's old API, v2.
    case etcd(Etcd3Settings)
    case etcd3(Etcd3Settings)
    case embedded(EmbeddedStoreSettings)
    case kubernetes(KubernetesSettings)
    case zookeeper(ZooKeeperSettings)

    /// The section's name.
    package var section: String {
        switch self {
        case .consul: "consul"
        case .etcd: "etcd"
        case .etcd3: "etcd3"
        case .embedded: "embedded"
        case .kubernetes: "kubernetes"
        case .zookeeper(let settings): if case .exhibitor = settings.servers { "exhibitor" } else { "zookeeper" }
        }
    }
}

/// `etcd3` and `etcd` (CFG-134 to CFG-144).
package struct Etcd3Settings: Sendable, Equatable {
    package var endpoints: [Endpoint]
    package var usesTLS = false
    package var tls = ClientTLSSettings()
    package var credentials: Credentials?
    /// Names further servers, which are tried before `endpoints`.
    package var discovery: ServiceDomain?
    /// True: the list is never replaced by the servers' own list of members (`use_proxies`, `proxy`).
    package var usesFixedList = false

    package init(endpoints: [Endpoint]) { self.endpoints = endpoints }
}

/// The domain whose SRV records name the servers.
package struct ServiceDomain: Sendable, Equatable {
    package var name: String
    /// Distinguishes clusters of one domain: `_etcd-client-SUFFIX._tcp`.
    package var suffix: String?

}

/// `embedded`: one SQLite file shared by the members on one machine.
package struct EmbeddedStoreSettings: Sendable, Equatable {
    package var path: FilePath
    package init(path: FilePath) { self.path = path }
}

/// `log` (CFG-053 to CFG-065).
package struct LogSettings: Sendable, Equatable {
    package var options = LogOptions()
    package var deduplicatesHeartbeats = false

    package init() { options.level = "INFO" }
}
