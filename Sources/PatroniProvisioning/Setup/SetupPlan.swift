// The plan that `init` or `join` executes, including generated passwords and keys. The plan is saved to disk before the
// node is modified.

import PatroniClusterModel
import PatroniSupport

struct SetupPlan: Sendable, Equatable {
    /// The setup steps in execution order. Each step is idempotent, because it runs again if the command is killed
    /// before recording its completion.
    enum Step: String, Sendable, CaseIterable { case certificates, etcd, roles, database, configuration, agent }

    static let caCertificateFileName = "ca.crt"
    static let caKeyFileName = "ca.key"

    /// The member's configuration, which is empty for a witness.
    var settings = JSONObject()
    /// The contents of PEM files, keyed by file name.
    var pemFiles: [String: String] = [:]
    /// The client URLs of the etcd cluster that this node joins.
    var etcdURLs: [String] = []
    /// An existing PostgreSQL server that uses the member's port and must be stopped.
    var existingServer: ExistingServer?
    /// Whether the cluster takes over the existing server's data.
    var adoptsExistingServer = false
    /// The contents of the adopted server's configuration files when this plan was made, keyed by file name. They are
    /// used to detect later edits.
    var supersededConfigurationFiles: [String: String] = [:]
    /// Whether to stop the unused etcd that Debian's package has started.
    var stopsUnusedDebianEtcd = false
    /// The values of `--restore-from`, `--standby-of` and their related options.
    var dataSourceArguments: [String] = []
    var restoreSource: RestoreSource?
    var setsUpPooler = false
    var nextStep = Step.certificates

    init() {}

    init?(_ json: JSON?) {
        guard let json, let next = json["next"]?.string.flatMap(Step.init) else { return nil }
        self.nextStep = next
        settings = json["settings"]?.object ?? [:]
        pemFiles = json["files"].stringDictionary
        etcdURLs = json["etcd"].stringArray
        existingServer = ExistingServer(json["resident"])
        adoptsExistingServer = json["adopts"] == true
        supersededConfigurationFiles = json["superseded_files"].stringDictionary
        stopsUnusedDebianEtcd = json["ends_idle_etcd"] == true
        dataSourceArguments = json["source_arguments"].stringArray
        restoreSource = RestoreSource(json["restore"])
        setsUpPooler = json["pooler"] == true
    }

    var json: JSON {
        [
            "next": .string(nextStep.rawValue), "settings": .object(settings),
            "files": JSON(stringDictionary: pemFiles),
            "etcd": JSON(strings: etcdURLs), "resident": existingServer?.json ?? .null,
            "adopts": .bool(adoptsExistingServer),
            "ends_idle_etcd": .bool(stopsUnusedDebianEtcd),
            "superseded_files": JSON(stringDictionary: supersededConfigurationFiles),
            "source_arguments": JSON(strings: dataSourceArguments), "restore": restoreSource?.json ?? .null,
            "pooler": .bool(setsUpPooler),
        ]
    }

    /// Whether the first member clones another cluster's primary and becomes a standby leader.
    var createsStandbyCluster: Bool { settings["bootstrap"]?["dcs"]?["standby_cluster"] != nil }

    /// Returns a string value from the `postgresql` section.
    func postgresSetting(_ path: String...) -> String { settings.value(at: ["postgresql"] + path[...])?.string ?? "" }

    var postgresPort: Int {
        Endpoint.splitHostAndPort(postgresSetting("connect_address"), defaultPort: 5432)?.port ?? 5432
    }
}
