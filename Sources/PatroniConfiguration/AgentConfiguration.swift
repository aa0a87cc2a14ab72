// The typed, validated local configuration from the file and the environment.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// One member's configuration, created by ``ConfigurationLoader``. Every value has been validated.
package struct AgentConfiguration: Sendable, Equatable {
    /// The cluster's name (`scope`).
    package var scope: String
    package var name: MemberName
    package var site: Site?
    /// The DCS key prefix (`namespace`), without leading or trailing slashes. The default is `service`.
    package var namespace = "service"
    package var restAPI: RestAPISettings
    package var apiClient = APIClientSettings()
    package var postgres: PostgresSettings
    /// The `bootstrap` section. If nil, this member never bootstraps a cluster (CFG-122).
    package var bootstrap: BootstrapSettings?
    package var dcs: DCSSettings
    /// The DCS sections that are configured but not in use. The cluster might have stored its keys in one of these DCSs
    /// before the configuration changed.
    package var unusedDCSSettings: [DCSSettings] = []
    package var log = LogSettings()
    package var flightRecord: FlightRecordSettings
    package var fencerMode = FencerMode.automatic
    package var watchdog = WatchdogSettings()
    package var tags = Tags()
    package var notifications = NotificationSettings()
    /// Nil unless `virtual_ip.address` is set.
    package var virtualIP: VirtualIPSettings?
    package var backup: MemberBackupSettings

    /// The Citus settings, or nil if this is not a Citus cluster.
    package var citus: CitusSettings? { postgres.citus }
    package var clusterID: ClusterID { ClusterID(namespace: namespace, scope: scope, citusGroup: citus?.group) }

    package init(
        scope: String, name: MemberName, restAPI: RestAPISettings, postgres: PostgresSettings, dcs: DCSSettings
    ) {
        self.scope = scope
        self.name = name
        self.restAPI = restAPI
        self.postgres = postgres
        self.dcs = dcs
        backup = MemberBackupSettings(dataDirectory: postgres.dataDirectory)
        flightRecord = FlightRecordSettings(
            path: postgres.dataDirectory.appendingSuffix(FlightRecordSettings.fileNameSuffix))
    }
}

/// `fencer.mode`: whether to run the fencer, a separate process that terminates PostgreSQL if the leader lock expires
/// while the agent is unable to stop PostgreSQL.
package enum FencerMode: String, Sendable, Equatable {
    case automatic, off
    /// This member is promoted only if the fencer is running.
    case required
}

/// `flight_record`: the log of this member's state changes, as JSON lines.
package struct FlightRecordSettings: Sendable, Equatable {
    package var isEnabled = true
    /// The path of the flight record. By default the file is in the log directory. If there is no log directory, the
    /// file is next to the data directory, so that reinitializing the member does not delete it.
    package var path: FilePath
    /// The size in bytes at which the flight record is rotated. One rotated file is kept in addition to the current
    /// file.
    package var maximumFileSize = 10_000_000

    static let fileNameSuffix = ".flight.jsonl"

}

/// `restapi` (CFG-066 to CFG-081).
package struct RestAPISettings: Sendable, Equatable {
    /// The address on which the REST API listens. An empty host or `*` means all addresses.
    package var listen: Endpoint
    package var connectAddress: Endpoint
    package var credentials: Credentials?
    /// A second accepted password, for use while the password is being changed.
    package var alternatePassword: String?
    /// The TLS settings, or nil for plain HTTP.
    package var tls: ServerTLSSettings?
    package var allowlist: [String] = []
    package var allowlistIncludesMembers = false
    package var extraHeaders: [(name: String, value: String)] = []
    package var extraHTTPSHeaders: [(name: String, value: String)] = []
    /// The listen backlog, or nil for the system maximum.
    package var requestQueueSize: Int?
    package var handshakeTimeout: Duration?
    package var requestTimeout: Duration?
    /// How much the HTTP `Server` header reveals: `original`, `minimal` or `productonly`, in lowercase.
    package var serverTokens = "original"

    package init(listen: Endpoint, connectAddress: Endpoint) {
        self.listen = listen
        self.connectAddress = connectAddress
    }

    /// Whether no access check is configured.
    package var hasNoAccessControl: Bool {
        let asksForCertificates = tls.map { $0.verifyClient != .none } ?? false
        return credentials == nil && allowlist.isEmpty && !allowlistIncludesMembers && !asksForCertificates
    }

    /// The URL that is published to other members in the DCS (DCS-013).
    package var apiURL: String { "\(tls == nil ? "http" : "https")://\(connectAddress)/patroni" }

    package static func == (left: Self, right: Self) -> Bool {
        left.listen == right.listen && left.connectAddress == right.connectAddress
            && left.credentials == right.credentials && left.tls == right.tls && left.allowlist == right.allowlist
            && left.allowlistIncludesMembers == right.allowlistIncludesMembers
            && left.alternatePassword == right.alternatePassword
            && left.extraHeaders.elementsEqual(right.extraHeaders, by: ==)
            && left.extraHTTPSHeaders.elementsEqual(right.extraHTTPSHeaders, by: ==)
            && left.handshakeTimeout == right.handshakeTimeout && left.requestTimeout == right.requestTimeout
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

/// The paths of a TLS certificate and its private key.
package struct TLSIdentity: Sendable, Equatable {
    package var certificateFile: FilePath
    /// The key file, or nil if the key is in the certificate file.
    package var keyFile: FilePath?
    package var keyPassword: String?

    package init(certificateFile: FilePath, keyFile: FilePath? = nil, keyPassword: String? = nil) {
        self.certificateFile = certificateFile
        self.keyFile = keyFile
        self.keyPassword = keyPassword
    }
}

/// A certificate and its key in PEM format.
package struct InlineTLSIdentity: Sendable, Equatable {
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
    package var clientCAFile: FilePath?
    package var verifyClient = ClientVerification.none
    package var ciphers: String?

    package init(identity: TLSIdentity) { self.identity = identity }
}

/// The agent's TLS client settings, for the REST APIs of other members and for the DCS.
package struct ClientTLSSettings: Sendable, Equatable {
    /// The path of the CA bundle, or nil for the system bundle.
    package var caFile: FilePath?
    package var identity: TLSIdentity?
    /// An inline CA bundle, from a kubeconfig's `certificate-authority-data`. It takes precedence over the file.
    package var caData: [UInt8]?
    /// An inline client certificate and key in PEM format.
    package var inlineIdentity: InlineTLSIdentity?
    /// If false, any server certificate is accepted (`ctl.insecure`, CFG-083; API-205).
    package var verifiesServer = true
    package var verifiesHostname = true

    package init() {}
}

/// The `ctl` section: the credentials and TLS settings for calling the members' REST APIs (CFG-082 to CFG-085). As in
/// Patroni, the credentials and the CA file default to those in the `restapi` section.
package struct APIClientSettings: Sendable, Equatable {
    package var credentials: Credentials?
    package var tls = ClientTLSSettings()

    package init() {}
}

/// `postgresql` (CFG-086 to CFG-121). Settings that can be both local and dynamic are already merged.
package struct PostgresSettings: Sendable, Equatable {
    /// The comma-separated addresses as written in the file (`listen_addresses`).
    package var listenAddresses: String
    package var port: Int
    package var connectAddress: Endpoint
    package var proxyAddress: Endpoint?
    package var dataDirectory: FilePath
    /// The directory of PostgreSQL's configuration files. Defaults to the data directory.
    package var configDirectory: FilePath
    package var configBaseName = "postgresql"
    /// The directory of the PostgreSQL binaries. If empty, the binaries are looked up in PATH.
    package var binDirectory: FilePath = ""
    /// Whether ``binDirectory`` depends on the data directory, so that new data requires a reload.
    package var matchesDataVersion = false
    /// Maps a standard binary name to its custom name, for example `pg_ctl` to `pg_ctl15`.
    package var binaryNames: [String: String] = [:]
    /// The password file. The default is `~/pgpass`.
    package var passfile: FilePath
    package var database = "postgres"
    package var superuser = PostgresUser()
    package var replication = PostgresUser()
    /// The user for pg_rewind, or nil to use the superuser.
    package var rewind: PostgresUser?
    /// The PostgreSQL parameters, except those in `agentControlledParameters`. A value in the local configuration
    /// overrides the value in the dynamic configuration (CFG-016 to CFG-023).
    package var parameters: JSONObject = [:]
    /// The validated PostgreSQL parameters that the agent controls and takes only from the dynamic configuration, such
    /// as max_connections (CFG-234 to CFG-248). listen_addresses, port and cluster_name are not included.
    package var agentControlledParameters: JSONObject = [:]
    /// The lines of pg_hba.conf, or nil to leave the file unchanged.
    package var hbaLines: [String]?
    package var hbaAdmitsMembers = false
    package var identLines: [String]?
    /// The lines of pg_hosts.conf, which PostgreSQL 19 and later read.
    package var hostsLines: [String]?
    /// Has an entry only for the roles that override something.
    package var roleOverrides: [ServerRole: RoleOverrides] = [:]
    package var rewindOptions: [CommandLineToolOption] = []
    package var customConfigurationFile: FilePath?
    package var recoveryConfiguration: JSONObject = [:]
    package var usesUnixSocket = false
    package var usesUnixSocketForReplication = false
    /// How long the agent waits for PostgreSQL to start.
    package var startTimeout: Duration = .seconds(60)
    /// How long the candidates of a switchover can load the primary's cached blocks. Zero disables that.
    package var prewarmTimeout = Duration.zero
    /// The bytes to reserve on the WAL volume.
    package var walReserveSize: Int64 = 0
    /// The share of the WAL volume that is the default for `max_slot_wal_keep_size`, or zero.
    package var slotRetentionPercent = 0
    package var callbacks: [String: String] = [:]
    /// Ways to create a replica, tried in this order.
    package var replicaCreationMethods: [String] = ["basebackup"]
    /// Whether the operator has set the methods, in which case a replica is never created from the backup repository.
    package var hasExplicitReplicaCreationMethods = false
    /// Nil if backups are not set up.
    package var backup: MemberBackupSettings?
    /// The subsections of `postgresql` that define replica creation methods, by name. Each holds a method's `command`
    /// and options. The `basebackup` subsection holds the options for pg_basebackup.
    package var replicaMethodSections: [String: JSON] = [:]
    package var prePromoteCommand: String?
    package var beforeStopCommand: String?
    /// See ``PoolerSettings/file(configured:scope:name:)``.
    package var poolerFile: FilePath?
    /// The Citus settings, which affect some PostgreSQL parameters.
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

/// `postgresql.lost_wal`: where and for how long to keep diverged WAL. Diverged WAL exists on this member but not in
/// the rest of the cluster.
package struct LostWALSettings: Sendable, Equatable {
    /// The directory for the saved WAL. If nil, the WAL is kept next to the data directory.
    package var directory: FilePath?
    /// The total size limit for the saved WAL, in bytes. If 0, no WAL files are kept, only a summary of their contents.
    package var maximumTotalSize = 1 << 30
    package var retentionDays = 30

    package init() {}
}

/// Credentials for PostgreSQL (CFG-028).
package struct PostgresUser: Sendable, Equatable {
    /// The value that a generated configuration has wherever the operator must supply one.
    package static let placeholder = "#FIXME"

    /// The role name. For the superuser it can be empty, in which case the name of the operating system user is used.
    package var username = ""
    package var password: String?
    /// Connection options such as sslmode and sslcert, under their libpq names.
    package var connectionOptions: [String: String] = [:]

    package init() {}
}

/// `bootstrap` (CFG-122 to CFG-132).
package struct BootstrapSettings: Sendable, Equatable {
    /// The initial dynamic configuration.
    package var initialDynamicConfiguration: JSONObject = [:]
    /// The bootstrap method: `initdb`, or the name of a section in ``customMethodSections``.
    package var method = "initdb"
    package var usesCustomMethod: Bool { method != "initdb" }
    package var initdbOptions: [CommandLineToolOption] = []
    package var customMethodSections: [String: JSON] = [:]
    package var hbaLines: [String] = []
    package var postBootstrapCommand: String?

    package init() {}
}

/// A command-line option for initdb or pg_basebackup, in the form `--name` or `--name=value` (CFG-047).
package struct CommandLineToolOption: Sendable, Hashable {
    package var name: String
    package var value: String?

    package init(_ name: String, _ value: String? = nil) {
        self.name = name
        self.value = value
    }

    package var argument: String { value.map { "--\(name)=\($0)" } ?? "--\(name)" }
}

/// The DCS type and its connection settings.
package enum DCSSettings: Sendable, Equatable {
    case consul(ConsulSettings)
    /// etcd accessed through its legacy v2 API.
    case etcd(Etcd3Settings)
    case etcd3(Etcd3Settings)
    case embedded(EmbeddedStoreSettings)
    case kubernetes(KubernetesSettings)
    case zookeeper(ZooKeeperSettings)

    /// The name of the configuration section.
    package var sectionName: String {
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

/// The connection settings from the `etcd3` or `etcd` section (CFG-134 to CFG-144).
package struct Etcd3Settings: Sendable, Equatable {
    package var endpoints: [Endpoint]
    package var usesTLS = false
    package var tls = ClientTLSSettings()
    package var credentials: Credentials?
    /// The DNS domain whose SRV records list etcd servers. Discovered servers are tried before `endpoints`.
    package var srvDiscoveryDomain: SRVDiscoveryDomain?
    /// If true, the client uses only the configured `endpoints` and never replaces them with etcd's member list. Set by
    /// `use_proxies` or `proxy`.
    package var usesOnlyConfiguredEndpoints = false

    package init(endpoints: [Endpoint]) { self.endpoints = endpoints }
}

/// The domain whose SRV records list the servers.
package struct SRVDiscoveryDomain: Sendable, Equatable {
    package var name: String
    /// Distinguishes etcd clusters that share a DNS domain. It is the SUFFIX in the SRV record name
    /// `_etcd-client-SUFFIX._tcp`.
    package var suffix: String?

}

/// `embedded`: one SQLite file shared by the members on one host.
package struct EmbeddedStoreSettings: Sendable, Equatable {
    package var path: FilePath
    package init(path: FilePath) { self.path = path }
}

/// `log` (CFG-053 to CFG-065).
package struct LogSettings: Sendable, Equatable {
    package var options = LogOptions()
    package var deduplicatesHACycleLogLines = false

    package init() { options.level = "INFO" }
}
