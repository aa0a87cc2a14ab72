// Checks the TLS files of PostgreSQL, which keeps running with the old ones but could not restart with unusable ones.

import Glibc
import NIOSSL
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// This TLS library supports fewer algorithms than OpenSSL, so a well-formed file that it cannot parse is no finding.
package struct PostgresTLSCheck {
    private let files: ServerTLSFiles

    package init(_ files: ServerTLSFiles) { self.files = files }

    /// This call blocks.
    package func problem(on name: MemberName, at now: WallTime) -> ClusterProblem? {
        let chain: [NIOSSLCertificate]
        let authorities: [NIOSSLCertificate]
        do throws(TLSFileError) { (chain, authorities) = (try loadChainAndKey(), try loadAuthorities()) } catch {
            return ClusterProblem(
                .serverCertificate, on: name,
                message: "PostgreSQL on \(name) could not restart, because \(error.explanation).",
                advice: "Correct the file, and reload PostgreSQL.")
        }
        let newestAuthority = CertificateValidity(ofBundle: authorities)
        let finding: String
        if let leaf = chain.first, let warning = CertificateValidity(leaf).validityWarning(at: now),
            !Self.isGeneratedByCitus(leaf)
        {
            finding = "TLS certificate of PostgreSQL on \(name), \"\(files.certificate)\", \(warning)"
        } else if let path = files.certificateAuthority, let warning = newestAuthority?.validityWarning(at: now) {
            finding = "CA certificate of PostgreSQL on \(name), \"\(path)\", \(warning)"
        } else {
            return nil
        }
        return ClusterProblem(
            .serverCertificate, on: name, message: "The \(finding).", advice: "Renew it, and reload PostgreSQL.")
    }

    /// Returns why a server could not load the certificate and the key, or nil. This call blocks.
    package func unusableReason() -> String? {
        do throws(TLSFileError) { _ = try loadChainAndKey() } catch { return error.explanation }
        return nil
    }

    /// Citus creates a self-signed certificate that expires immediately. No client can verify it, so none depends on its dates.
    private static func isGeneratedByCitus(_ certificate: NIOSSLCertificate) -> Bool {
        (try? certificate.toDERBytes())?.contains("citus-auto-ssl".utf8) == true
    }

    /// Returns the CA certificates, if they can be parsed.
    private func loadAuthorities() throws(TLSFileError) -> [NIOSSLCertificate] {
        guard let path = files.certificateAuthority else { return [] }
        let text = try pem(at: path, "ssl_ca_file", containing: "CERTIFICATE")
        return (try? NIOSSLCertificate.fromPEMBytes(Array(text.utf8))) ?? []
    }

    /// Returns the server's certificates, if they can be parsed.
    private func loadChainAndKey() throws(TLSFileError) -> [NIOSSLCertificate] {
        let certificate = try pem(at: files.certificate, "ssl_cert_file", containing: "CERTIFICATE")
        let key = try pem(at: files.key, "ssl_key_file", containing: "PRIVATE KEY")
        try checkKeyPermissions()
        let chain = (try? NIOSSLCertificate.fromPEMBytes(Array(certificate.utf8))) ?? []
        if key.contains("ENCRYPTED") {
            if files.hasPassphraseCommand { return chain }
            throw TLSFileError(
                explanation: "its key \"\(files.key)\" is encrypted, and ssl_passphrase_command is not set")
        }
        guard let leaf = chain.first, let parsedKey = try? NIOSSLPrivateKey(bytes: Array(key.utf8), format: .pem) else {
            return chain
        }
        var configuration = TLSConfiguration.makeServerConfiguration(
            certificateChain: [.certificate(leaf)], privateKey: .privateKey(parsedKey))
        configuration.trustRoots = .certificates([])
        if (try? NIOSSLContext(configuration: configuration)) != nil { return chain }
        throw TLSFileError(
            explanation: "its TLS certificate \"\(files.certificate)\" does not match the key \"\(files.key)\"")
    }

    private func pem(at path: String, _ parameter: String, containing label: String) throws(TLSFileError) -> String {
        let bytes: [UInt8]
        do throws(FileError) { bytes = try FileReading.bytes(FilePath(path), limit: 1 << 24) } catch {
            throw TLSFileError(explanation: "it cannot read \(parameter): \(error)")
        }
        let text = String(decoding: bytes, as: UTF8.self)
        let markers = text.split(whereSeparator: \.isNewline).filter { $0.contains("-----") && $0.contains(label) }
        let ends = markers.count { $0.contains("-----END ") }
        guard ends > 0, markers.count(where: { $0.contains("-----BEGIN ") }) <= ends
        else { throw TLSFileError(explanation: "\(parameter) \"\(path)\" is not a complete PEM \(label.lowercased())") }
        return text
    }

    /// PostgreSQL runs as the agent's user.
    private func checkKeyPermissions() throws(TLSFileError) {
        var info = stat()
        guard stat(files.key, &info) == 0 else { return }
        let isPrivate =
            info.st_uid == 0 ? info.st_mode & 0o037 == 0 : info.st_uid == geteuid() && info.st_mode & 0o077 == 0
        if isPrivate { return }
        throw TLSFileError(
            explanation: """
                its key "\(files.key)" must belong to the database user with mode 0600, or to root with mode 0640
                """)
    }
}
