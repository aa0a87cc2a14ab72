// The cluster's certificate authority (CA). Database nodes hold its key, and witnesses only its certificate.

import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Issues certificates in a way that tolerates wrong clocks. A certificate has the same start time as the CA
/// certificate, and never expires before the certificate that it replaces. Every peer that accepted the old certificate
/// therefore accepts the new certificate, regardless of the peer's clock.
struct CertificateAuthority: Sendable {
    static let certificateLifetime = Duration.seconds(365 * 86400)
    /// The lifetime of the CA certificate. etcd reads it only at startup, so it must outlast the cluster.
    private static let caLifetime = Duration.seconds(100 * 365 * 86400)

    let host: Host
    private var layout: NodeLayout { host.layout }

    var hasPrivateKey: Bool { FileReading.exists(layout.caKey) }

    /// The certificates that follow the key in the CA key file, newest first. Each rotation adds one, in which the
    /// previous CA signs the key of its successor. Servers send them, so that clients with an old `ca.crt` keep working.
    /// Java rejects a chain of more than ten certificates, so only those of the last eight rotations are used.
    private var crossCertificates: String {
        Self.certificates(in: (try? OwnedFile.read(layout.caKey)) ?? "").prefix(8).joined()
    }

    /// The file whose first certificate belongs to the CA key. During a rotation, `ca.crt` can start with the old CA.
    var signingCertificateFile: FilePath { crossCertificates.isEmpty ? layout.caCertificate : layout.caKey }

    func validity() throws(NodeError) -> CertificateValidity {
        guard let life = CertificateValidity(pem: try OwnedFile.read(layout.caCertificate)) else {
            throw NodeError("\"\(layout.caCertificate)\" does not contain a certificate")
        }
        return life
    }

    /// Creates a CA certificate and key in PEM format. The certificate is valid from 1970, so a clock that is ahead
    /// during `init` does no harm.
    func create(for scope: String) async throws(NodeError) -> (certificate: String, key: String) {
        let request = try await SigningRequest(host.tools)
        return (try await signCA(request, for: scope, isSelfSigned: true), request.privateKeyPEM)
    }

    /// Creates the CA that replaces the current one. `key` is the contents of its key file. Both CAs have the same name,
    /// because OpenSSL then accepts the cross-signed certificate even if the old CA allows no intermediate CA.
    func createSuccessor(for scope: String) async throws(NodeError) -> (certificate: String, key: String) {
        let request = try await SigningRequest(host.tools)
        let crossSigned = try await signCA(request, for: scope, isSelfSigned: false)
        return (
            try await signCA(request, for: scope, isSelfSigned: true),
            request.privateKeyPEM + crossSigned + crossCertificates
        )
    }

    private func signCA(_ request: SigningRequest, for scope: String, isSelfSigned: Bool) async throws(NodeError)
        -> String
    {
        let extensions = """
            basicConstraints = critical, CA:true
            keyUsage = critical, keyCertSign
            \(isSelfSigned ? "" : "authorityKeyIdentifier = keyid:always")
            """
        return try await sign(
            request.requestPEM, subject: "/O=patroni/CN=\(scope)", extensions: extensions,
            period: (WallTime(secondsSince1970: 0), host.time.wallTime + Self.caLifetime),
            selfSigningKey: isSelfSigned ? request.privateKeyPEM : nil)
    }

    /// Returns each PEM certificate in `text`.
    static func certificates(in text: String) -> [String] {
        text.matches(of: #/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/#).map { $0.output + "\n" }
    }

    /// Installs the certificates of a node that is being set up.
    func installInitialCertificates(for node: NodeRecord) async throws(NodeError) {
        let certificates = NodeCertificates(host: host, node: node)
        if hasPrivateKey { return try await certificates.renew() }
        // A witness has received its certificate from the join service.
        try await certificates.install(try OwnedFile.read(layout.memberCertificateAndKeyFile))
    }

    /// Returns a new certificate followed by its chain and its key.
    func makeCertificateAndKey(for subject: CertificateSubject, expiringNoEarlierThan expiry: WallTime?)
        async throws(NodeError) -> String
    {
        let request = try await SigningRequest(host.tools)
        return try await sign(request.requestPEM, for: subject, expiringNoEarlierThan: expiry) + crossCertificates
            + request.privateKeyPEM
    }

    /// Issues a certificate for `subject` with the public key from `request`. The rest of the request is ignored. Pass
    /// the expiry of the previous certificate as `expiry`.
    func sign(_ request: String, for subject: CertificateSubject, expiringNoEarlierThan expiry: WallTime?)
        async throws(NodeError) -> String
    {
        let (own, now) = (try validity(), host.time.wallTime)
        guard own.isValid(at: now) else {
            throw NodeError(
                """
                could not sign a certificate: the system time (\(now.iso8601())) is outside the validity period of the \
                CA certificate
                """)
        }
        let end = min(max(now + Self.certificateLifetime, expiry ?? now), own.end)
        return try await sign(
            request, subject: subject.distinguishedName, extensions: subject.extensions, period: (own.start, end),
            selfSigningKey: nil)
    }

    /// Returns the first certificate in `text` and its SHA-256 hash. Further certificates are discarded, so that they
    /// are never trusted.
    static func firstCertificate(in text: String, _ tools: ToolRunner) async throws(NodeError) -> (
        pem: String, hash: String
    ) {
        let output = try await tools.run(["openssl", "x509", "-fingerprint", "-sha256"], input: text)
        let parts = output.split(separator: "\n", maxSplits: 1)
        guard parts.count == 2, let hash = parts[0].split(separator: "=").last else {
            throw NodeError("openssl did not print the fingerprint of the certificate")
        }
        return (String(parts[1]), hash.lowercased().filter(\.isHexDigit))
    }

    /// Signs with `openssl ca`, the only OpenSSL 3.0 command that can set the start date. If a private key is passed,
    /// the certificate is self-signed with that key.
    private func sign(
        _ request: String, subject: String, extensions: String, period: (start: WallTime, end: WallTime),
        selfSigningKey: String?
    ) async throws(NodeError) -> String {
        try await host.withScratchDirectory { directory throws(NodeError) in
            let files = [
                "index": "", "openssl.cnf": Self.opensslConfiguration(in: directory, extensions: extensions),
                "request": request,
                "key": selfSigningKey ?? "",
            ]
            for (name, text) in files { try OwnedFile.write(directory.appending(name), text, for: .owner) }
            let signer =
                selfSigningKey == nil
                ? ["-cert", signingCertificateFile.string, "-keyfile", layout.caKey.string]
                : ["-selfsign", "-keyfile", directory.appending("key").string]
            return try await host.tools.run(
                [
                    "openssl", "ca", "-config", directory.appending("openssl.cnf").string, "-batch", "-notext", "-in",
                    directory.appending("request").string,
                    "-subj", subject, "-startdate", Self.opensslTimestamp(period.start), "-enddate",
                    Self.opensslTimestamp(period.end),
                ] + signer)
        }
    }

    private static func opensslConfiguration(in directory: FilePath, extensions: String) -> String {
        """
        [ca]
        default_ca = cluster
        [cluster]
        database = \(directory)/index
        new_certs_dir = \(directory)
        serial = \(directory)/serial
        rand_serial = yes
        default_md = sha256
        policy = subjects
        x509_extensions = extensions
        [subjects]
        organizationName = supplied
        organizationalUnitName = optional
        commonName = optional
        [extensions]
        subjectKeyIdentifier = hash
        \(extensions)

        """
    }

    /// Formats a time for OpenSSL, as in `20261225182000Z`.
    private static func opensslTimestamp(_ time: WallTime) -> String {
        time.iso8601().filter(\.isNumber).prefix(14) + "Z"
    }
}
