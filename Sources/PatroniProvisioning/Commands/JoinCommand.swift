// `patroni join ADDRESS --token TOKEN`: sets up a new node as a streaming replica or a witness.

import ArgumentParser
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct JoinCommand: MachineCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni join", abstract: "Make this machine a member of a cluster that patroni init has begun.",
        discussion: """
            Gets certificates and passwords from the machine that made the token, joins etcd, copies the database, and \
            ends when it streams. When it is interrupted, repeat it.
            """)

    @Argument(help: "The machine that made the token.")
    var machine: String

    @Option(name: .customLong("token"), help: "As patroni init or patroni token has printed it.")
    var token: String?

    @Option(
        name: .customLong("token-file"), help: "A file with the token, which keeps it out of the list of processes.",
        completion: .file(),
        transform: { try FileReading.text(FilePath($0), limit: 4096) })
    var tokenFile: String?

    @Flag(name: .customLong("witness"), help: "Run etcd only: the third machine beside two database servers.")
    var witness = false

    @OptionGroup var options: MachineOptions

    func validate() throws {
        if (token == nil) == (tokenFile == nil) { throw ValidationError("give either --token or --token-file") }
        if witness, options.port != nil || options.dataDir != nil || options.binDir != nil {
            throw ValidationError("a witness runs no PostgreSQL, so it has no --port, --data-dir or --bin-dir")
        }
    }

    func carryOut() async throws(MachineFailure) {
        let token = try JoinToken(token ?? tokenFile ?? "")
        guard let (name, port) = Endpoint.split(machine, defaultPort: Layout.Ports().door), !name.contains("/") else {
            throw MachineFailure(
                "\(machine) is no address: give the IP address or host name that stands before --token")
        }
        try await Host.changing { host throws(MachineFailure) in
            try await host.services.requireUnits()
            try Inspection.require(["openssl"], from: .openssl)
            var setup: Setup
            if let known = try MachineRecord.read(host.layout) {
                let text = known.plan?.files[SetupPlan.authority] ?? (try? OwnedFile.read(host.layout.authority)) ?? ""
                let hash = try? await CertificateAuthority.first(in: text, host.tools).hash
                let isSame = known.role == (witness ? .witness : .server) && hash == token.authorityHash
                try await NodeMembership(host: host, machine: known).requireMember()
                try options.check(against: known, isSameCommand: isSame)
                setup = Setup(host: host, machine: known)
            } else {
                let door = JoinClient(door: Endpoint(host: name, port: port), token: token, host: host)
                var new = try await plan(host, try await door.invitation(asWitness: witness))
                if witness { new = try await door.addingCertificate(to: new) }
                host.say(Setup.announcement(new, host.layout))
                setup = Setup(host: host, machine: new)
            }
            let joined = try await setup.run()
            host.say("\(joined.name) is a \(witness ? "witness" : "member") of \(joined.scope).")
            let voters = joined.runsEtcd ? try? await EtcdAdmin(host, joined).survey().voters.count : nil
            if let advice = voters.flatMap(EtcdSurvey.advice(voters:)) { host.say(advice) }
        }
    }

    private func plan(_ host: Host, _ invitation: Invitation) async throws(MachineFailure) -> MachineRecord {
        try MachineRecord.check(invitation.scope, as: "the cluster's name")
        let address = try OwnAddresses.here.choose(given: options.address, seen: invitation.seenAddress)
        var new = MachineRecord(
            scope: invitation.scope, name: try options.memberName(), address: address,
            role: witness ? .witness : .server, runsEtcd: !invitation.etcdMembers.isEmpty, stage: .member)
        if witness, !new.runsEtcd {
            throw MachineFailure("\(new.scope) uses a store that is not its own, and needs no witness")
        }
        let survey = EtcdSurvey(members: invitation.etcdMembers)
        if let obstacle = survey.obstacle(toAdding: new.name, at: address, hasData: false) {
            throw MachineFailure(obstacle)
        }
        // Names that differ only in case or punctuation would share a replication slot.
        if let twin = invitation.names.first(where: { MemberName($0).slotName == MemberName(new.name).slotName }) {
            throw MachineFailure(
                "\(new.scope) has a member \(twin)\nHINT: Choose another --name. If that node has just failed or left, "
                    + "repeat this command when its key has expired, after at most the cluster's ttl.")
        }
        let inspection = Inspection(host: host)
        var plan = SetupPlan()
        (plan.files, plan.etcdURLs) = (invitation.files, survey.clientURLs)
        if !witness {
            let theirs = invitation.settings["postgresql"]
            let programs = try await inspection.programs(
                version: invitation.postgresVersion, given: options.binDir,
                hint: theirs?["bin_dir"]?.string.map { FilePath($0) })
            let port = theirs?["connect_address"]?.string.flatMap { Endpoint.split($0, defaultPort: 5432)?.port }
            let database = MemberSettings.Database(
                dataDirectory: options.dataDirectory(scope: new.scope), programs: programs,
                port: options.port ?? port ?? 5432)
            plan.settings = MemberSettings(layout: host.layout, name: new.name, address: address)
                .joining(invitation, database)
        }
        try await inspection.check(new, &plan)
        if new.runsEtcd { try await EtcdJoinCheck(host: host).run(survey, address: address) }
        for section in ["postgresql", "restapi"] {
            guard let text = invitation.settings[section]?["connect_address"]?.string,
                let (peer, port) = Endpoint.split(text, defaultPort: 0), await !Inspection.isTaken(port, at: peer)
            else { continue }
            host.say("WARNING: could not connect to \(text) (\(section)). Open that port between all database nodes.")
        }
        new.stage = .settingUp(plan)
        return new
    }
}
