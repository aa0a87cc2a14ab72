// The response of the join service, which contains everything that a new node needs to set itself up.

import PatroniClusterModel
import PatroniDCSCore
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct JoinBundle: Sendable, Equatable {
    var scope: String
    /// The Patroni configuration of the existing member that sends this bundle. A joining witness needs no passwords
    /// and receives an empty configuration.
    var peerConfiguration = JSONObject()
    /// The contents of PEM files, keyed by name: the CA certificate, the CA key (not for a witness), and the files of
    /// an external DCS.
    var pemFiles: [String: String] = [:]
    var postgresVersion: Int?
    /// The names of the members in the DCS.
    var memberNames: [String] = []
    /// The members of the cluster's own etcd. The list is empty with an external DCS.
    var etcdMembers: [EtcdClusterStatus.Member] = []
    var backup: JoinBackupSettings?
    /// The CA of the members' server certificates, if that is not the cluster's. Earlier releases reject it in `pemFiles`.
    var serverAuthority: String?
    var hasPooler = false
    var clientAddress: String
    /// Why a cluster operation prevents a join. The joining node itself waits for another membership change.
    var operationObstacle: String?

    init(scope: String, clientAddress: String) {
        self.scope = scope
        self.clientAddress = clientAddress
    }

    /// Builds the response from this node's configuration. It first waits for the claim of an interrupted command to
    /// expire.
    init(from host: Host, isWitness: Bool, client: String) async throws(NodeError) {
        let node = try NodeRecord.require(host.layout)
        let member = try LocalMember(host)
        self.init(scope: node.scope, clientAddress: client)
        pemFiles[SetupPlan.caCertificateFileName] = try OwnedFile.read(host.layout.caCertificate)
        if node.runsEtcd { etcdMembers = try await EtcdAdmin(host, node).clusterStatus().members }
        let cluster = try await member.cluster()
        memberNames = cluster.members.map(\.name.text)
        if cluster.claim?.isHeldByCommand != true || cluster.claim?.kind != .membership {
            let operations = OperationDCS(time: host.time, opening: member.openDCS)
            do { try await operations.requireAvailability(for: .membership) { _ in } } catch {
                operationObstacle = error.multilineText
            }
        }
        if isWitness { return }
        pemFiles[SetupPlan.caKeyFileName] = try OwnedFile.read(host.layout.caKey)
        pemFiles[SiteTrust.otherCAFileName] = try? OwnedFile.read(SiteTrust(layout: host.layout).otherCA)
        peerConfiguration = member.settings
        serverAuthority = try? OwnedFile.read(host.layout.serverCACertificate)
        hasPooler = PoolerSetup.isConfigured(scope: node.scope, name: node.name)
        backup = try NodeBackupSetup.joinSettings(of: member, in: cluster, scope: node.scope)
        for (path, name) in MemberConfigurationBuilder.dcsCertificateFiles(in: peerConfiguration) where !node.runsEtcd {
            pemFiles[name] = try OwnedFile.read(FilePath(peerConfiguration.value(at: path[...])?.string ?? ""))
        }
        let data = FilePath(peerConfiguration["postgresql"]?["data_dir"]?.string ?? "")
        postgresVersion = Int(try OwnedFile.read(data.appending("PG_VERSION")).filter(\.isNumber))
    }

    init?(_ json: JSON?) {
        guard let json, json["form"] == 1, let scope = json["scope"]?.string, let seen = json["seen"]?.string,
            let settings = json["settings"]?.object
        else { return nil }
        self.init(scope: scope, clientAddress: seen)
        self.peerConfiguration = settings
        pemFiles = json["files"].stringDictionary
        postgresVersion = json["postgres_version"]?.int.map { Int($0) }
        backup = try? json["backup"]?.decoded(JoinBackupSettings.self)
        (memberNames, operationObstacle) = (json["names"].stringArray, json["operation"]?.string)
        (serverAuthority, hasPooler) = (json["server_ca"]?.string, json["pooler"] == true)
        etcdMembers = (json["etcd"]?.array ?? []).map(EtcdClusterStatus.Member.init)
    }

    /// Checks the values that become file names, etcd settings or arguments of commands that run as root.
    func validate() throws(NodeError) {
        try NodeRecord.validateName(scope, describedAs: "cluster name")
        let expected =
            [SetupPlan.caCertificateFileName, SetupPlan.caKeyFileName, SiteTrust.otherCAFileName]
            + MemberConfigurationBuilder.dcsCertificateFiles(in: peerConfiguration).map(\.name)
        if let name = pemFiles.keys.first(where: { !expected.contains($0) }) {
            throw NodeError("the join service sent an unexpected file: \(JSON.string(name).text())")
        }
        for member in etcdMembers { try EtcdSettings.validateMemberURL(member.peerURL) }
    }

    var json: JSON {
        var object: JSONObject = [
            "form": 1, "scope": .string(scope), "seen": .string(clientAddress), "settings": .object(peerConfiguration),
            "files": JSON(stringDictionary: pemFiles),
            "postgres_version": postgresVersion.map { .int(Int64($0)) } ?? .null,
            "names": JSON(strings: memberNames), "etcd": .array(etcdMembers.map(\.json)),
        ]
        if let backup { object["backup"] = try? JSON(encoding: backup) }
        object["server_ca"] = serverAuthority.map(JSON.string)
        if hasPooler { object["pooler"] = true }
        object["operation"] = operationObstacle.map(JSON.string)
        return .object(object)
    }
}
