// The response of the join service, which contains everything that a new node needs to set itself up.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct Invitation: Sendable, Equatable {
    var scope: String
    /// The current configuration of the authorizing member. It is empty for a witness, which needs no passwords.
    var settings = JSONObject()
    /// The contents of PEM files, keyed by name: the CA certificate, the CA key (not for a witness), and the files of
    /// an external DCS.
    var files: [String: String] = [:]
    var postgresVersion: Int?
    /// The names of the members in the DCS.
    var names: [String] = []
    /// The members of the cluster's own etcd. The list is empty with an external DCS.
    var etcdMembers: [EtcdSurvey.Member] = []
    var seenAddress: String

    init(scope: String, seenAddress: String) {
        self.scope = scope
        self.seenAddress = seenAddress
    }

    /// Builds the response from this node's configuration.
    init(from host: Host, isWitness: Bool, client: String) async throws(MachineFailure) {
        let machine = try MachineRecord.require(host.layout)
        let member = try LocalMember(host)
        self.init(scope: machine.scope, seenAddress: client)
        files[SetupPlan.authority] = try OwnedFile.read(host.layout.authority)
        if machine.runsEtcd { etcdMembers = try await EtcdAdmin(host, machine).survey().members }
        names = try await member.cluster().members.map(\.name.text)
        if isWitness { return }
        files[SetupPlan.authorityKey] = try OwnedFile.read(host.layout.authorityKey)
        settings = member.settings
        for (path, name) in MemberSettings.storeFiles(in: settings) where !machine.runsEtcd {
            files[name] = try OwnedFile.read(FilePath(settings.value(at: path[...])?.string ?? ""))
        }
        let data = FilePath(settings["postgresql"]?["data_dir"]?.string ?? "")
        postgresVersion = Int(try OwnedFile.read(data.appending("PG_VERSION")).filter(\.isNumber))
    }

    init?(_ json: JSON?) {
        guard let json, json["form"] == 1, let scope = json["scope"]?.string, let seen = json["seen"]?.string,
            let settings = json["settings"]?.object
        else { return nil }
        self.init(scope: scope, seenAddress: seen)
        self.settings = settings
        files = json["files"].texts
        postgresVersion = json["postgres_version"]?.int.map { Int($0) }
        names = json["names"].words
        etcdMembers = (json["etcd"]?.array ?? []).map(EtcdSurvey.Member.init)
    }

    /// Checks the values that become file names, etcd settings or arguments of commands that run as root.
    func validate() throws(MachineFailure) {
        try MachineRecord.check(scope, as: "the cluster's name")
        let expected =
            [SetupPlan.authority, SetupPlan.authorityKey] + MemberSettings.storeFiles(in: settings).map(\.name)
        if let name = files.keys.first(where: { !expected.contains($0) }) {
            throw MachineFailure("the join service sent an unexpected file: \(JSON.string(name).text())")
        }
        for member in etcdMembers { try EtcdSettings.check(url: member.peerURL) }
    }

    var json: JSON {
        [
            "form": 1, "scope": .string(scope), "seen": .string(seenAddress), "settings": .object(settings),
            "files": JSON(texts: files), "postgres_version": postgresVersion.map { .int(Int64($0)) } ?? .null,
            "names": JSON(words: names), "etcd": .array(etcdMembers.map(\.json)),
        ]
    }
}
