// Gives PgBouncer the certificate of the PostgreSQL server on its node.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

actor LocalServerMirror {
    private static let query = """
        SELECT current_setting('data_directory') AS data, current_setting('ssl')::bool AS ssl,
         current_setting('ssl_cert_file') AS certificate, current_setting('ssl_key_file') AS key,
         pg_is_in_recovery() AS replica
        """

    private let settings: PoolerSettings
    private let files: StateFiles
    private let session: ServerSession
    private let time: any TimeSource
    /// Nil until the server has been queried. The inner value is nil for a server without TLS.
    private var serverFiles: ServerTLSFiles??
    private var loadedCertificate: String?
    /// The contents of the certificate and the CAs that `verifyCertificate()` has last accepted.
    private var verifiedTexts: [String] = []

    init(_ settings: PoolerSettings, session: ServerSession, time: any TimeSource) {
        (self.settings, files, self.session, self.time) = (settings, StateFiles(settings), session, time)
    }

    /// Reads the server's TLS settings, and returns whether it is a replica.
    func inspectServer() async throws(MirrorError) -> Bool {
        let row = try await session.firstRow(of: Self.query)
        let data = FilePath(row["data"] ?? "")
        serverFiles = .some(
            row.bool("ssl")
                ? ServerTLSFiles(
                    certificate: data.pushing(FilePath(row["certificate"] ?? "")).string,
                    key: data.pushing(FilePath(row["key"] ?? "")).string, certificateAuthority: nil,
                    hasPassphraseCommand: false) : nil)
        return row.bool("replica")
    }

    /// The port is checked too, so that a changed socket directory does not stop PgBouncer on all nodes.
    func isServerDown(after error: MirrorError) async -> Bool {
        guard error.connectFailure == .noServerListening else { return false }
        let server = Endpoint(host: settings.listenHost ?? "127.0.0.1", port: settings.postgresPort)
        return await SocketStream.probe(server, within: .seconds(2)) != nil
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
            hasChanged = try await StateFiles.update(
                files.trustedCAs, to: authorities.map(\.text).joined(separator: "\n"))
        }
        guard let serverFiles else { return hasChanged }
        let common = await commonSettings()
        guard let serverFiles else {
            return try await StateFiles.update(files.includedSettings, to: common) || hasChanged
        }
        let (problem, certificate) = await offPool {
            (PostgresTLSCheck(serverFiles).unusableReason(), try? FileReading.text(FilePath(serverFiles.certificate)))
        }
        if let problem { throw MirrorError(description: problem) }
        let isRenewed = exchange(&loadedCertificate, with: certificate).map { $0 != certificate } == true
        return try await StateFiles.update(
            files.includedSettings, to: common + tlsSettings(serverFiles, verifies: !authorities.isEmpty))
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
}
