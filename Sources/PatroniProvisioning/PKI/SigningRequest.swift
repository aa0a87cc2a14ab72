// A new private key and the certificate signing request (CSR) for it.

struct SigningRequest: Sendable {
    /// The private key in PEM format. It never leaves the node.
    let privateKeyPEM: String
    let requestPEM: String
    private let publicKey: String

    /// Generates a key and a request. The request has a placeholder subject, because the CA sets the subject.
    init(_ tools: ToolRunner) async throws(NodeError) {
        // OpenSSL 1.1.1 requires a distinguished_name section even if -subj is given.
        let output = try await tools.run(
            [
                "openssl", "req", "-config", "/dev/stdin", "-new", "-subj", "/O=patroni", "-newkey", "ec", "-pkeyopt",
                "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-",
            ],
            input: "[req]\ndistinguished_name = subject\n[subject]\n")
        let lines = output.split(separator: "\n").map { String($0) + "\n" }
        guard let start = lines.firstIndex(of: "-----BEGIN CERTIFICATE REQUEST-----\n"),
            lines[..<start].last == "-----END PRIVATE KEY-----\n"
        else { throw NodeError("openssl did not print a private key followed by a certificate request") }
        let key = lines[..<start].joined()
        requestPEM = lines[start...].joined()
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
