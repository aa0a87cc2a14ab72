// Gives PgBouncer the roles, the pg_hba rules and the certificate of the PostgreSQL server on its node.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct MirrorError: Error, CustomStringConvertible {
    var description: String
    var isServerDown = false
}

actor LocalServerMirror {
    /// PgBouncer keeps clients logged in whose password has been rotated. Superusers and replication roles are therefore
    /// left out.
    private static let query = """
        SELECT current_setting('data_directory') AS data, current_setting('ssl')::bool AS ssl,
         current_setting('ssl_cert_file') AS certificate, current_setting('ssl_key_file') AS key,
         (SELECT json_object_agg(rolname, rolpassword) FROM pg_authid
          WHERE rolcanlogin AND NOT rolsuper AND NOT rolreplication AND rolpassword LIKE 'SCRAM-SHA-256$%'
           AND coalesce(rolvaliduntil > now(), true) AND rolname !~ '[[:cntrl:]]') AS roles,
         (\(ClientRules.query)) AS rules
        """

    private let settings: PoolerSettings
    private let files: StateFiles
    private let time: any TimeSource
    private var connection: SQLConnection?
    private var secrets: [String: String] = [:]
    private var addressesByHostName: [String: [IPAddress]] = [:]
    private var hostsExpireAt = Moment(nanoseconds: 0)
    /// Nil until the server has been queried. The inner value is nil for a server without TLS.
    private var serverFiles: ServerTLSFiles??
    private var loadedCertificate: String?
    /// The contents of the certificate and the CAs that `verifyCertificate()` has last accepted.
    private var verifiedTexts: [String] = []

    init(_ settings: PoolerSettings, time: any TimeSource) {
        (self.settings, files, self.time) = (settings, StateFiles(settings), time)
    }

    /// Copies the roles and the rules. Returns nil if the files are unchanged, and otherwise the roles whose password has changed or expired.
    func copyRoles() async throws(MirrorError) -> Set<String>? {
        let row = try await queryServer()
        let data = FilePath(row["data"] ?? "")
        serverFiles = .some(
            row.bool("ssl")
                ? ServerTLSFiles(
                    certificate: data.pushing(FilePath(row["certificate"] ?? "")).string,
                    key: data.pushing(FilePath(row["key"] ?? "")).string, certificateAuthority: nil,
                    hasPassphraseCommand: false) : nil)
        let roles = (try? JSON.parse(row["roles"] ?? "{}"))?.object?.pairs ?? []
        let current = Dictionary(roles.map { ($0.key, $0.value.string ?? "") }) { $1 }
        let previous = await offPool { [files] in (try? FileReading.text(files.roles)) ?? "" }
        var hasChanged = try await update(files.roles, UserList.text(secrets: current, previous: previous))
        if let rules = (try? JSON.parse(row["rules"] ?? ""))?.array,
            let text = ClientRules.text(
                of: rules, interfaces: InterfaceAddress.all, addressesByHostName: await resolveHosts(in: rules)),
            try await update(files.clientRules, text)
        {
            hasChanged = true
        }
        defer { secrets = current }
        return hasChanged ? Set(secrets.filter { current[$0.key] != $0.value }.keys) : nil
    }

    /// As in PostgreSQL, a name that cannot be resolved matches no client, and only the resolver limits the time.
    private func resolveHosts(in rules: [JSON]) async -> [String: [IPAddress]] {
        let names = ClientRules.hostNames(in: rules)
        if time.now >= hostsExpireAt || Set(names) != Set(addressesByHostName.keys) {
            addressesByHostName = [:]
            for name in names {
                let found = await HostResolver.addresses(of: name, by: .distantFuture, time: time)
                addressesByHostName[name] = found.sorted().compactMap { IPAddress($0) }
            }
            hostsExpireAt = time.now + .seconds(10)
        }
        return addressesByHostName
    }

    /// Returns whether PgBouncer must be reloaded. It also follows a rotation while the local server is down. Unusable
    /// files never replace working ones.
    func copyTLS() async throws(MirrorError) -> Bool {
        // Both CAs are trusted, because the members change their certificates one at a time.
        let authorities: [(path: FilePath, text: String)]
        do throws(ConfigurationError) {
            authorities = try await offPool { [settings] () throws(ConfigurationError) in
                try settings.authorityFiles().map { (path: $0, text: (try? FileReading.text($0)) ?? "") }
            }
        } catch { throw MirrorError(description: "\(error)") }
        if let invalid = authorities.first(where: { CertificateNames(pem: $0.text) == nil }) {
            throw MirrorError(description: "\"\(invalid.path)\" is not a readable PEM certificate")
        }
        var hasChanged = false
        if !authorities.isEmpty {
            hasChanged = try await update(files.trustedCAs, authorities.map(\.text).joined(separator: "\n"))
        }
        guard let serverFiles else { return hasChanged }
        let common = await commonSettings()
        guard let serverFiles else { return try await update(files.includedSettings, common) || hasChanged }
        let (problem, certificate) = await offPool {
            (PostgresTLSCheck(serverFiles).unusableReason(), try? FileReading.text(FilePath(serverFiles.certificate)))
        }
        if let problem { throw MirrorError(description: problem) }
        let isRenewed = exchange(&loadedCertificate, with: certificate).map { $0 != certificate } == true
        return try await update(
            files.includedSettings, common + tlsSettings(serverFiles, verifies: !authorities.isEmpty))
            || hasChanged
            || isRenewed
    }

    /// Throws if no PgBouncer could connect to this server, were it the primary. All of them trust the same CAs.
    func verifyCertificate() async throws(MirrorError) {
        guard let path = serverFiles??.certificate else { return }
        let texts = await offPool { [settings] in
            [FilePath(path), settings.caFile, settings.serverCAFile].compactMap {
                $0.flatMap { try? FileReading.text($0) }
            }
        }
        guard texts.count > 1, texts != verifiedTexts, await offPool({ SystemInfo.findExecutable("openssl") }) != nil
        else { return }
        let command = ["openssl", "verify", "-no-CApath", "-CAfile", files.trustedCAs.string, "-untrusted", path, path]
        guard let result = try? await ProgramRun(command).result(by: time.now + .seconds(5)) else { return }
        if result.termination == .exited(2) {
            throw MirrorError(
                description: """
                    "\(path)" has expired, lacks an intermediate certificate, or is not from a trusted CA, so PgBouncer \
                    cannot connect to this node while it is the primary
                    """)
        }
        verifiedTexts = texts
    }

    /// The controller writes these settings, so that they also apply to an existing `pgbouncer.ini`.
    private func commonSettings() async -> String {
        let hasRules = await offPool { [files] in FileReading.exists(files.clientRules) }
        // In transaction mode, the next client would otherwise inherit the session's settings, role and temporary tables.
        return "server_reset_query_always = 1\n"
            + (hasRules ? "auth_type = hba\nauth_hba_file = \(files.clientRules)\n" : "")
    }

    /// Without `ca` or `agent`, the file is from a release that offered no TLS in that case, so clients might not use it.
    private func tlsSettings(_ server: ServerTLSFiles, verifies: Bool) -> String {
        let isRequired = settings.caFile != nil || settings.agentConfiguration != nil
        // Without a CA file, PgBouncer does not start on a host that lacks the system's bundle.
        return """
            client_tls_sslmode = \(isRequired ? "require" : "allow")
            client_tls_cert_file = \(server.certificate)
            client_tls_key_file = \(server.key)
            client_tls_ca_file = \(verifies ? files.trustedCAs.string : server.certificate)
            server_tls_ca_file = \(verifies ? files.trustedCAs.string : server.certificate)
            server_tls_sslmode = \(verifies ? "verify-ca" : "prefer")

            """
    }

    private func queryServer() async throws(MirrorError) -> SQLRow {
        let deadline = time.now + .seconds(5)
        if await connection?.isOpen != true {
            let login = try await login()
            do throws(SQLError) { connection = try await SQLConnection.open(login, by: deadline, time: time) } catch {
                // The port is checked too, so that a changed socket directory does not stop PgBouncer on all nodes.
                var isDown = false
                if case .cannotConnect(.noServerListening, _) = error {
                    let server = Endpoint(host: settings.listenHost ?? "127.0.0.1", port: settings.postgresPort)
                    isDown = await SocketStream.probe(server, within: .seconds(2)) != nil
                }
                throw MirrorError(description: "\(error)", isServerDown: isDown)
            }
        }
        let row: SQLRow?
        do throws(SQLError) { row = try await connection?.query(Self.query, by: deadline).first } catch {
            throw MirrorError(description: "\(error)")
        }
        guard let row else { throw MirrorError(description: "the query returned no row") }
        return row
    }

    /// The agent's configuration is read for each connection, because its passwords can be rotated.
    private func login() async throws(MirrorError) -> ConnectionString {
        var login: ConnectionString = [
            "host": settings.localSocketDirectory ?? "", "port": String(settings.postgresPort), "user": "postgres",
            "dbname": "postgres",
        ]
        do throws(ConfigurationError) {
            let agent = try await offPool { [settings] () throws(ConfigurationError) in try settings.loadAgent() }
            login = agent?.postgres.agentConnection ?? login
        } catch { throw MirrorError(description: "\(error)") }
        login["application_name"] = "pooler"
        return login
    }

    private func update(_ file: FilePath, _ text: String) async throws(MirrorError) -> Bool {
        do throws(FileError) {
            return try await offPool { () throws(FileError) in try StateFiles.update(file, text) }
        } catch { throw MirrorError(description: "\(error)") }
    }
}

extension PoolerSettings {
    /// This call blocks.
    func loadAgent() throws(ConfigurationError) -> AgentConfiguration? {
        guard let agentConfiguration else { return nil }
        let loader = ConfigurationLoader(path: agentConfiguration, environment: ProcessEnvironment.read())
        return try LayeredConfiguration(loader: loader, loaded: try loader.load(), at: .current).local
    }
}
