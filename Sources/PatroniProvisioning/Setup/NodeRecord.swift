// The file that records this node's role and setup progress, so that an interrupted `init`, `join` or `leave` can
// resume.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct NodeRecord: Sendable, Equatable {
    enum Role: String, Sendable {
        /// The node on which `patroni init` created the cluster.
        case initialDatabaseNode = "founder"
        case joinedDatabaseNode = "server"
        /// A node that runs only etcd.
        case witness
    }

    enum Stage: Sendable, Equatable {
        case settingUp(SetupPlan)
        case fullMember
        /// The node has been taken out of the cluster, and its services are being shut down.
        case leaving
    }

    var scope: String
    var name: String
    var address: String
    var role: Role
    /// Whether the node runs an etcd member. It is false with an external DCS.
    var runsEtcd: Bool
    var stage: Stage
    /// The value of `--site`. On a database node, the local configuration file has the current value.
    var site: Site?
    /// The source and the target with which `init` was run. Nil after `join`, and if an earlier release wrote the record.
    var dataSourceArguments: [String]?

    var unfinishedSetupPlan: SetupPlan? { if case .settingUp(let plan) = stage { plan } else { nil } }

    /// The node's local configuration, or the planned one during the setup. Nil if the files are unreadable or invalid.
    func localSettings(_ layout: NodeLayout) -> JSONObject? {
        let loader = ConfigurationLoader(path: layout.configurationDirectory.string, environment: [:])
        return unfinishedSetupPlan?.settings ?? (try? loader.load().values)
    }

    /// Reads the record. Returns nil if neither `init` nor `join` has been started on this node.
    static func read(_ layout: NodeLayout) throws(NodeError) -> NodeRecord? {
        guard FileReading.exists(layout.nodeRecordFile) else { return nil }
        guard let json = try? JSON.parse(try OwnedFile.read(layout.nodeRecordFile)), let scope = json["scope"]?.string,
            let name = json["name"]?.string, let address = json["address"]?.string,
            let role = json["role"]?.string.flatMap(Role.init), let runsEtcd = json["runs_etcd"]?.bool
        else {
            throw NodeError(
                """
                could not read "\(layout.nodeRecordFile)": the file is unreadable or corrupt
                HINT: Restore the file from a backup.
                """)
        }
        let stage: Stage =
            SetupPlan(json["plan"]).map(Stage.settingUp) ?? (json["leaving"] == true ? .leaving : .fullMember)
        return NodeRecord(
            scope: scope, name: name, address: address, role: role, runsEtcd: runsEtcd, stage: stage,
            site: Site(named: json["site"]?.string),
            dataSourceArguments: json["source_arguments"]?.array?.compactMap(\.string))
    }

    static func require(_ layout: NodeLayout) throws(NodeError) -> NodeRecord {
        guard let record = try read(layout) else {
            throw NodeError("this node was not set up by \"patroni init\" or \"patroni join\"")
        }
        return record
    }

    func write(_ layout: NodeLayout) throws(NodeError) {
        var json: JSONObject = [
            "scope": .string(scope), "name": .string(name), "address": .string(address), "role": .string(role.rawValue),
            "runs_etcd": .bool(runsEtcd),
        ]
        json["site"] = site.map { .string($0.text) }
        json["source_arguments"] = dataSourceArguments.map { JSON(strings: $0) }
        if let unfinishedSetupPlan { json["plan"] = unfinishedSetupPlan.json }
        if stage == .leaving { json["leaving"] = true }
        try OwnedFile.createDirectory(layout.stateDirectory, for: .all)
        try OwnedFile.write(layout.nodeRecordFile, json.text(.spaceAfterSeparators) + "\n", for: .owner)
    }

    /// Throws unless `name` is a valid node or cluster name. Only safe characters are allowed, because the name appears
    /// in paths, certificates, slots and etcd settings.
    static func validateName(_ name: String, describedAs what: String) throws(NodeError) {
        let isPlain = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }
        guard isPlain, name.count <= 63, let first = name.first, first.isLetter || first.isNumber else {
            throw NodeError(
                """
                invalid \(what) \(JSON.string(name).text()): expected up to 63 letters, digits, hyphens, underscores \
                or periods, starting with a letter or digit
                """)
        }
    }
}
