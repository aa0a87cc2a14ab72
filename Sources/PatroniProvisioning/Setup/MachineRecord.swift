// What this machine is to its cluster, and how far a command has got with it: a repeated command goes on from here.

import PatroniPlatform
import PatroniSupport

struct MachineRecord: Sendable, Equatable {
    enum Role: String, Sendable {
        /// The machine of `patroni init`, which brings the first database.
        case founder
        case server
        /// etcd only.
        case witness
    }

    enum Stage: Sendable, Equatable {
        case settingUp(SetupPlan)
        case member
        /// The cluster has agreed, and the machine's services are being taken down.
        case leaving
    }

    var scope: String
    var name: String
    var address: String
    var role: Role
    /// False: the cluster uses a store that was there.
    var runsEtcd: Bool
    var stage: Stage

    var plan: SetupPlan? { if case .settingUp(let plan) = stage { plan } else { nil } }

    /// Nil: neither `init` nor `join` has begun here.
    static func read(_ layout: Layout) throws(MachineFailure) -> MachineRecord? {
        guard FileReading.exists(layout.record) else { return nil }
        guard let json = try? JSON.parse(try OwnedFile.read(layout.record)), let scope = json["scope"]?.string,
            let name = json["name"]?.string, let address = json["address"]?.string,
            let role = json["role"]?.string.flatMap(Role.init), let runsEtcd = json["runs_etcd"]?.bool
        else { throw MachineFailure("\(layout.record) can't be read: bring it back from a backup") }
        let stage: Stage =
            SetupPlan(json["plan"]).map(Stage.settingUp) ?? (json["leaving"] == true ? .leaving : .member)
        return MachineRecord(scope: scope, name: name, address: address, role: role, runsEtcd: runsEtcd, stage: stage)
    }

    static func require(_ layout: Layout) throws(MachineFailure) -> MachineRecord {
        guard let record = try read(layout) else {
            throw MachineFailure("this machine belongs to no cluster that patroni init has made")
        }
        return record
    }

    func write(_ layout: Layout) throws(MachineFailure) {
        var json: JSONObject = [
            "scope": .string(scope), "name": .string(name), "address": .string(address), "role": .string(role.rawValue),
            "runs_etcd": .bool(runsEtcd),
        ]
        if let plan { json["plan"] = plan.json }
        if stage == .leaving { json["leaving"] = true }
        try OwnedFile.folder(layout.state, for: .all)
        try OwnedFile.write(layout.record, json.text(.spaced) + "\n", for: .owner)
    }

    /// A name stands in paths, certificates, slots and etcd's variables, so it is a plain word.
    static func check(_ name: String, as what: String) throws(MachineFailure) {
        let isPlain = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }
        guard isPlain, name.count <= 63, let first = name.first, first.isLetter || first.isNumber else {
            throw MachineFailure(
                "\(what) \(JSON.string(name).text()) won't do: use up to 63 letters, digits, - _ and ., beginning with "
                    + "a letter or digit")
        }
    }
}
