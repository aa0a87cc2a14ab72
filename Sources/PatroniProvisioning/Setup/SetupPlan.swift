// All that `init` or `join` has decided, passwords and keys included. It is written down before the first change.

import PatroniClusterModel
import PatroniSupport

struct SetupPlan: Sendable, Equatable {
    /// In their order. Each can be repeated, as a command may be killed before it has noted the step's end.
    enum Step: String, Sendable, CaseIterable { case certificates, etcd, roles, database, configuration, agent }

    static let authority = "ca.crt"
    static let authorityKey = "ca.key"

    /// The member's configuration; empty for a witness.
    var settings = JSONObject()
    /// PEM texts by their names.
    var files: [String: String] = [:]
    /// The members of the etcd that this machine joins.
    var etcdURLs: [String] = []
    /// A PostgreSQL server that has to give up its port, and its service.
    var resident: ResidentServer?
    /// The resident server's data become the cluster's.
    var adopts = false
    /// The configuration files in the adopted data directory, by name, as they were when `settings` were taken from them.
    var supersededFiles: [String: String] = [:]
    /// Debian's package has started an etcd that holds no keys.
    var endsIdleEtcd = false
    var next = Step.certificates

    init() {}

    init?(_ json: JSON?) {
        guard let json, let next = json["next"]?.string.flatMap(Step.init) else { return nil }
        self.next = next
        settings = json["settings"]?.object ?? [:]
        files = json["files"].texts
        etcdURLs = json["etcd"].words
        resident = ResidentServer(json["resident"])
        adopts = json["adopts"] == true
        supersededFiles = json["superseded_files"].texts
        endsIdleEtcd = json["ends_idle_etcd"] == true
    }

    var json: JSON {
        [
            "next": .string(next.rawValue), "settings": .object(settings), "files": JSON(texts: files),
            "etcd": JSON(words: etcdURLs), "resident": resident?.json ?? .null, "adopts": .bool(adopts),
            "ends_idle_etcd": .bool(endsIdleEtcd), "superseded_files": JSON(texts: supersededFiles),
        ]
    }

    /// A text of the section `postgresql`.
    func postgres(_ path: String...) -> String { settings.value(at: ["postgresql"] + path[...])?.string ?? "" }

    var port: Int { Endpoint.split(postgres("connect_address"), defaultPort: 5432)?.port ?? 5432 }
}
