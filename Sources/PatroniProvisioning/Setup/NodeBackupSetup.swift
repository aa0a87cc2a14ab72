// The backup steps of `init --backup-repo`, and of `join` in a cluster that has backups.

import ArgumentParser
import PatroniBackup
import PatroniClusterModel
import PatroniConfiguration
import PatroniMembers
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct BackupOptions: ParsableArguments {
    @Option(
        name: .customLong("backup-repo"),
        help: ArgumentHelp(
            """
            Archive WAL and take daily pgBackRest backups to a directory that all nodes share, or to \
            s3://BUCKET/PATH?region=REGION[&endpoint=HOST[:PORT]]. Secrets are read from the PATRONI_BACKUP_* \
            environment variables.
            """, valueName: "path-or-url"))
    var repository: String?

    @Flag(name: .customLong("unencrypted"), help: "Allow backups to S3 without a passphrase.")
    var allowsUnencrypted = false

    /// Throws if the option contradicts the first run, because a repeated `init` cannot change the repository.
    func requireSameAsFirstRun(_ node: NodeRecord, on host: Host) throws(NodeError) {
        let settings = node.unfinishedSetupPlan?.settings ?? (try? LocalMember(host))?.settings
        guard let repository, settings?.value(at: NodeBackupSetup.sectionPath)?["repository"] != .string(repository)
        else {
            return
        }
        throw NodeError(
            """
            cannot use --backup-repo: the first run of "patroni init" used another repository or none
            HINT: Run the command again without --backup-repo. Then run "patronictl backup setup".
            """)
    }
}

/// The part of a join bundle that describes the cluster's backups. The credentials are in the peer's configuration.
struct JoinBackupSettings: Sendable, Equatable, Codable {
    /// Nil if the peer has credentials, but the agents do not manage a repository yet.
    var repository: String?
    var stanza: String?
    /// Nil in a standby cluster, whose stanza does not have to exist.
    var systemIdentifier: String?
    var s3CACertificate: String?

    private enum CodingKeys: String, CodingKey {
        case repository, stanza
        case systemIdentifier = "system_identifier"
        case s3CACertificate = "s3_cacert"
    }
}

struct NodeBackupSetup {
    static let sectionPath: ArraySlice = ["bootstrap", "dcs", "backup"]
    private static let caFileName = "backup-s3-ca.crt"

    let host: Host

    // MARK: init

    /// Checks the repository and adds it to the plan. Returns the lines for the plan's description.
    func plan(_ options: BackupOptions, scope: String, _ plan: inout SetupPlan) async throws(NodeError) -> [String] {
        guard let text = options.repository else {
            guard let source = plan.restoreSource else { return [] }
            // "backup setup --take-over" needs the source's secrets on every node, and "join" copies them from this one.
            Self.add(source.credentials, try source.credentials.s3CAFile.map(OwnedFile.read), to: &plan, host.layout)
            return ["NOT back up the new cluster until you run \"patronictl backup setup\""]
        }
        let settings = BackupSettings(
            repository: try NodeError.catching { try BackupRepository(text) },
            stanza: BackupSettings.defaultStanza(for: ClusterID(namespace: "", scope: scope)))
        try NodeError.catching { try BackupSettings.validate(stanza: settings.stanza) }
        guard plan.settings.value(at: ["bootstrap", "dcs", "standby_cluster"]) == nil else {
            throw NodeError("cannot use --backup-repo for a standby cluster, which does not archive WAL")
        }
        try Self.replaceUnusedArchiving(in: &plan.settings)
        let credentials = BackupCredentials(environment: ProcessEnvironment.read())
        let certificate = try credentials.s3CAFile.map(OwnedFile.read)
        if let database = try await inspect(settings, credentials, certificate, &plan) {
            if plan.restoreSource?.stanza == settings.stanza {
                throw NodeError(
                    """
                    cannot back up the new cluster to stanza "\(settings.stanza)": it holds the backups of the source
                    HINT: Choose another cluster name, or specify another path with --backup-repo. If the source no \
                    longer exists, omit --backup-repo, and run "patronictl backup setup --take-over" afterwards.
                    """)
            }
            throw NodeError(BackupError.foreignStanza(settings.stanza, database).description)
        }
        if let problem = settings.repository?.encryptionProblem(
            hasPassphrase: credentials.passphrase != nil, allowsUnencrypted: options.allowsUnencrypted)
        {
            throw NodeError(problem)
        }
        plan.settings.set(["repository": .string(text)], at: Self.sectionPath)
        plan.settings.set(.string(BackupSettings.makeOwnerID()), at: ["bootstrap", "dcs", BackupSettings.ownerKey])
        return [
            "archive WAL to \(text) (\(credentials.passphrase == nil ? "not " : "")encrypted), take a backup now and every day at \(settings.hour.zeroPadded(2)):00 UTC",
            "keep the backups that a recovery within the last \(settings.keepDays) days needs",
        ]
    }

    /// Throws if an adopted server archives WAL. Otherwise removes its settings that would disable archiving.
    private static func replaceUnusedArchiving(in settings: inout JSONObject) throws(NodeError) {
        for section in [["postgresql", "parameters"], ["bootstrap", "dcs", "postgresql", "parameters"]] {
            for name in ["archive_command", "archive_library", "archive_mode"] {
                guard let value = settings.value(at: (section + [name])[...]) else { continue }
                if name != "archive_mode", value != "", value != "(disabled)" {
                    throw NodeError(
                        """
                        cannot use --backup-repo: the server already has an \(name)
                        HINT: Remove that setting, or omit --backup-repo and see "patronictl backup setup --help".
                        """)
                }
                settings.set(.none, at: (section + [name])[...])
            }
        }
    }

    /// Creates the stanza and waits for the first backup, if `init` has set up backups. It can be repeated.
    func takeFirstBackup() async throws(NodeError) {
        let member = try LocalMember(host)
        guard member.settings.value(at: Self.sectionPath) != nil else { return }
        let cluster = try await member.cluster()
        guard let section = cluster.configuration?.values["backup"]?.object, let leader = cluster.leaderMember else {
            return
        }
        let client = try NodeError.catching {
            BackupClient(try MemberClient(PatronictlConfiguration(local: member.settings).apiClient), of: leader)
        }
        try await retrying(within: .seconds(10)) { () async throws(NodeError) in
            do throws(BackupError) {
                try await client.createStanza(StanzaProposal(section))
                try await client.backUp(.ifMissing, report: host.printLine)
            } catch { throw NodeError("\(error)\nThe cluster is running. Fix the error, and run this command again.") }
        }
    }

    // MARK: join

    /// Returns the backup settings for a joining node, or nil if there is neither a repository nor credentials.
    static func joinSettings(of member: LocalMember, in cluster: Cluster, scope: String) throws(NodeError)
        -> JoinBackupSettings?
    {
        let dynamic = cluster.configuration?.values ?? [:]
        let credentials = BackupCredentials(local: member.settings)
        let certificate = try credentials.s3CAFile.map(OwnedFile.read)
        guard let settings = try? BackupSettings(dynamic: dynamic, cluster: ClusterID(namespace: "", scope: scope)),
            let repository = settings.repository
        else { return credentials == BackupCredentials() ? nil : JoinBackupSettings(s3CACertificate: certificate) }
        return JoinBackupSettings(
            repository: repository.description, stanza: settings.stanza,
            systemIdentifier: ClusterSettings(dynamic: dynamic).isStandbyCluster ? nil : cluster.systemIdentifier?.text,
            s3CACertificate: certificate)
    }

    /// Copies the peer's credentials into the plan, and checks that this node reaches the cluster's stanza.
    func plan(joining bundle: JoinBundle, _ plan: inout SetupPlan) async throws(NodeError) {
        guard let backup = bundle.backup else { return }
        var local = bundle.peerConfiguration
        local.apply(patch: ["backup": .object(BackupCredentials(environment: ProcessEnvironment.read()).section)])
        let credentials = BackupCredentials(local: local)
        let certificate =
            try backup.s3CACertificate == nil ? credentials.s3CAFile.map(OwnedFile.read) : backup.s3CACertificate
        guard let repository = backup.repository, let stanza = backup.stanza else {
            return Self.add(credentials, certificate, to: &plan, host.layout)
        }
        let settings = BackupSettings(
            repository: try NodeError.catching { try BackupRepository(repository) }, stanza: stanza)
        try NodeError.catching { try BackupSettings.validate(stanza: stanza) }
        let database = try await inspect(settings, credentials, certificate, &plan)
        guard let expected = backup.systemIdentifier, database?.systemIdentifier != expected else { return }
        throw NodeError(
            """
            could not find the cluster's backups in "\(repository)" on this node
            HINT: Mount the same volume as on the other nodes, and run this command again.
            """)
    }

    // MARK: Repository access

    private static func add(
        _ given: BackupCredentials, _ certificate: String?, to plan: inout SetupPlan, _ layout: NodeLayout
    ) {
        var credentials = given
        credentials.s3CAFile = certificate.map { _ in layout.certificateDirectory.appending(caFileName) }
        plan.pemFiles[caFileName] = certificate
        if !credentials.section.isEmpty { plan.settings["backup"] = .object(credentials.section) }
    }

    /// Reads the stanza as PostgreSQL's user, and adds the credentials to the plan. Returns nil if there is no stanza.
    private func inspect(
        _ settings: BackupSettings, _ given: BackupCredentials, _ certificate: String?, _ plan: inout SetupPlan
    ) async throws(NodeError) -> StanzaInfo.Database? {
        guard let repository = settings.repository else { return nil }
        guard SystemInfo.findExecutable("pgbackrest") != nil else {
            throw NodeError("backups require pgBackRest on every database node\nHINT: Install the package pgbackrest.")
        }
        Self.add(given, certificate, to: &plan, host.layout)

        var credentials = given
        let (directory, user) = (host.layout.root.appending("run/patroni-backup-check"), host.layout.postgresUser)
        try OwnedFile.remove(directory)
        defer { try? OwnedFile.remove(directory) }
        try OwnedFile.createDirectory(directory, for: .group(of: user))
        credentials.s3CAFile = certificate.map { _ in directory.appending(Self.caFileName) }
        if let certificate { try OwnedFile.write(directory.appending(Self.caFileName), certificate, for: .all) }
        let data = FilePath(plan.postgresSetting("data_dir"))
        let configuration = try NodeError.catching {
            try PgBackRestConfiguration(
                repository: repository, stanza: settings.stanza, credentials: credentials, dataDirectory: data,
                workDirectory: directory)
        }
        try OwnedFile.write(configuration.file, configuration.text, for: .group(of: user))
        var pgBackRest = PgBackRest(configuration)
        (pgBackRest.launcher, pgBackRest.environment) = (
            host.toolsAsPostgresUser.commandPrefix, PgBackRest.failFastEnvironment
        )
        do throws(BackupError) {
            try await repository.requireUsable(dataDirectory: data, launcher: pgBackRest.launcher)
            return try await pgBackRest.info().currentDatabase
        } catch { throw NodeError(error.description) }
    }
}
