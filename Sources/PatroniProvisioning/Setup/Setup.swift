// Executes the setup plan of `init` or `join` step by step, and records each completed step.

import PatroniPlatform
import PatroniSupport
import SystemPackage

struct Setup {
    let host: Host
    private(set) var machine: MachineRecord
    private var layout: Layout { host.layout }

    /// Returns a description of the plan for the operator.
    static func announcement(_ machine: MachineRecord, _ layout: Layout) -> String {
        guard let plan = machine.plan else { return "" }
        var lines = [
            machine.role == .founder
                ? "make a certificate authority, certificates and passwords" : "make this machine's certificates"
        ]
        if plan.endsIdleEtcd { lines.append("switch off etcd.service, which holds no keys") }
        if machine.runsEtcd { lines.append("run a member of etcd at \(layout.clientURL(machine.address))") }
        let data = plan.postgres("data_dir")
        if plan.adopts {
            lines.append("add the roles \(Adoption.superuser) and \(Adoption.replicator) to the server in \(data)")
            lines.append("take it out of its service and RESTART it once, listening on all addresses")
        } else if machine.role != .witness {
            if let server = plan.resident {
                lines.append("switch off the server in \(server.dataDirectory), which has the port; its files stay")
            }
            lines.append(machine.role == .founder ? "create a database in \(data)" : "copy the database to \(data)")
        }
        if machine.role != .witness { lines.append("write \(layout.memberFile), and start the service patroni") }
        lines.append("start the service patroni-care")
        return "\(machine.name) at \(machine.address), for the cluster \(machine.scope). This will\n"
            + lines.map { "  - \($0)" }.joined(separator: "\n")
    }

    /// Runs the remaining steps. On a node that is already set up, it only starts stopped services and waits for them.
    mutating func run() async throws(MachineFailure) -> MachineRecord {
        try machine.write(layout)
        while var plan = machine.plan {
            try await carryOut(plan)
            guard let next = SetupPlan.Step.allCases.drop(while: { $0 != plan.next }).dropFirst().first else { break }
            plan.next = next
            machine.stage = .settingUp(plan)
            try machine.write(layout)
        }
        if machine.runsEtcd { try await host.services.switchOn(Services.etcd) }
        if machine.role != .witness {
            let postgres = try LocalMember(host).settings["postgresql"]
            if let data = postgres?["data_dir"]?.string, postgres?["config_dir"] == nil {
                try await DebianRegistry(host: host).unregister(FilePath(data))
            }
            try await host.services.switchOn(Services.agent)
            host.say("\(machine.name) \(try await LocalMember(host).waitUntilInService(say: host.say))")
        }
        machine.stage = .member
        try machine.write(layout)
        try await host.services.switchOn(Services.care)
        return machine
    }

    private func carryOut(_ plan: SetupPlan) async throws(MachineFailure) {
        let database = FirstDatabase(host: host, plan: plan)
        switch plan.next {
        case .certificates: try await writeCertificates(plan)
        case .etcd: if machine.runsEtcd { try await startEtcd(plan) }
        case .roles: if plan.adopts { try await database.addRoles() }
        case .database:
            guard machine.role != .witness else { return }
            try await plan.resident?.retire(host)
            let parent = FilePath(plan.postgres("data_dir")).parent
            if !FileReading.exists(parent) { try OwnedFile.folder(parent, of: layout.postgres, mode: 0o755) }
            if plan.adopts {
                try await database.addMissingFiles()
            } else if machine.role == .founder {
                try await database.create()
            }
        case .configuration:
            guard machine.role != .witness else { return }
            try OwnedFile.write(layout.memberFile, MemberFile.text(plan.settings), for: .group(of: layout.postgres))
        case .agent: break
        }
    }

    private func writeCertificates(_ plan: SetupPlan) async throws(MachineFailure) {
        let agent = OwnedFile.Readers.group(of: layout.postgres)
        try OwnedFile.folder(layout.certificates, for: agent)
        var files = plan.files
        if machine.role == .founder {
            // Nothing trusts the CA until this step is complete, so a repeated step can safely create a new one.
            let new = try await CertificateAuthority(host: host).create(for: machine.scope)
            files = [SetupPlan.authority: new.certificate, SetupPlan.authorityKey: new.key]
        }
        for (name, text) in files {
            if name == SetupPlan.authorityKey {
                try OwnedFile.write(layout.authorityKey, text, for: .owner)
            } else {
                try OwnedFile.write(layout.certificates.appending(FilePath(name).fileName), text, for: agent)
            }
        }
        if machine.runsEtcd {
            try OwnedFile.folder(layout.etcdConfiguration, for: .group(of: layout.etcd))
            try OwnedFile.write(
                layout.etcdAuthority, try OwnedFile.read(layout.authority), for: .group(of: layout.etcd))
        }
        try await CertificateAuthority(host: host).issue(for: machine)
    }

    /// Returns whether an earlier attempt at this step left etcd data that must be deleted. On the first node, no agent
    /// has written to etcd yet, and an interrupted first start might never elect a leader. A member that has since been
    /// removed cannot start under its old identity.
    private func hasUselessEtcdData(_ admin: EtcdAdmin) async -> Bool {
        if OwnedFile.isEmpty(layout.etcdData) { return false }
        if machine.role == .founder { return true }
        guard let survey = try? await admin.survey() else { return false }
        return survey.hasMajority && survey.member(at: machine.address) == nil
    }

    private func startEtcd(_ plan: SetupPlan) async throws(MachineFailure) {
        if plan.endsIdleEtcd { try await host.services.switchOff("etcd.service") }
        let admin = try EtcdAdmin(host, machine)
        var others: [EtcdSurvey.Member] = []
        if await hasUselessEtcdData(admin) {
            try await host.services.stop(Services.etcd)
            try OwnedFile.remove(layout.etcdData)
        }
        if machine.role != .founder {
            let survey = try await admin.addLearner(
                machine.name, at: machine.address, hasData: !OwnedFile.isEmpty(layout.etcdData))
            others = survey.members.filter { $0.address != machine.address }
        }
        try OwnedFile.folder(layout.etcdData, of: layout.etcd, mode: 0o700)
        try EtcdSettings(layout: layout).write(for: machine, joining: others)
        try await host.services.switchOn(Services.etcd)
        let survey = try await admin.promote(machine.address)
        try await eventually(within: .seconds(30)) { () throws(MachineFailure) in
            try await admin.note(machine.name, hasDeparted: false, try admin.voter(in: survey))
        }
        try StoreFile(layout: layout).follow(survey)
        try await eventually(within: .seconds(30)) { () throws(MachineFailure) in
            guard try await NodeMembership(host: host, machine: machine).record(admin) else {
                throw MachineFailure("etcd on this node has no leader\nHINT: See \"journalctl -u patroni-etcd\".")
            }
        }
        host.say("etcd runs on \(survey.voters.map(\.label).listed("and"))")
    }
}
