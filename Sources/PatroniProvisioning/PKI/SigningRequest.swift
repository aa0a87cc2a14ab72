// A new private key and the certificate signing request (CSR) for it.

struct SigningRequest: Sendable {
    /// The private key in PEM format. It never leaves the node.
    let privateKeyPEM: String
    let requestPEM: String
    private let publicKey: String

    /// Generates a key and a request. The request has a placeholder subject, because the CA sets the subject.
    init(_ tools: ToolRunner) async throws(NodeError) {
        let key = try await tools.run([
            "openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256",
        ])
        requestPEM = try await tools.run(
            ["openssl", "req", "-config", "/dev/null", "-new", "-subj", "/O=patroni", "-key", "/dev/stdin"], input: key)
        publicKey = try await tools.run(["openssl", "pkey", "-pubout"], input: key)
        self.privateKeyPEM = key
    }

    /// Returns the certificate followed by the key, or nil if `certificate` was not issued for this key.
    func certificateAndKeyPEM(with certificate: String, _ tools: ToolRunner) async -> String? {
        guard let first = try? await CertificateAuthority.firstCertificate(in: certificate, tools).pem,
            (try? await tools.run(["openssl", "x509", "-noout", "-pubkey"], input: first)) == publicKey
        else { return nil }
        return first + privateKeyPEM
    }
}
