// The options of `init` and `join` that give PostgreSQL a certificate from another CA than the cluster's.

import ArgumentParser
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct ServerCertificateOptions: ParsableArguments {
    @Option(
        name: .customLong("server-cert"),
        help: ArgumentHelp(
            "Certificate of PostgreSQL and PgBouncer from your own CA, followed by any intermediate certificates.",
            valueName: "file"), completion: .file(), transform: Self.readPEM)
    var certificate: String?

    @Option(
        name: .customLong("server-key"), help: ArgumentHelp("Unencrypted key of --server-cert.", valueName: "file"),
        completion: .file(), transform: Self.readPEM)
    var key: String?

    @Option(
        name: .customLong("server-ca"),
        help: ArgumentHelp("Root certificate of your CA. (default for join: the cluster's)", valueName: "file"),
        completion: .file(), transform: Self.readPEM)
    var authority: String?

    var isSpecified: Bool { certificate != nil }

    func validate() throws {
        if (certificate == nil) != (key == nil) || authority != nil && certificate == nil {
            throw ValidationError("--server-cert and --server-key are required together, and --server-ca requires both")
        }
    }

    /// Checks the files, and adds them to the plan. Returns the lines for the plan's description.
    func apply(to plan: inout SetupPlan, clusterAuthority: String? = nil, on host: Host) async throws(NodeError)
        -> [String]
    {
        let layout = host.layout
        plan.pemFiles[layout.serverCACertificate.fileName] = authority ?? clusterAuthority
        guard let certificate, let key else {
            guard clusterAuthority != nil else { return [] }
            host.printLine(
                """
                WARNING: the cluster uses certificates from your own CA, but --server-cert was not specified
                HINT: Clients that verify that CA cannot connect to this node until you install one. See client-tls.md.
                """)
            return []
        }
        guard let authority = authority ?? clusterAuthority else {
            throw NodeError("--server-cert requires --server-ca")
        }
        try await verify(certificate, key: key, issuedBy: authority, on: host)
        if let clusterAuthority { try await verify(certificate, key: key, issuedBy: clusterAuthority, on: host) }
        plan.pemFiles[layout.serverCertificate.fileName] = certificate
        plan.pemFiles[layout.serverKey.fileName] = key
        plan.settings.set(.string(layout.serverCertificate.string), at: ["postgresql", "parameters", "ssl_cert_file"])
        plan.settings.set(.string(layout.serverKey.string), at: ["postgresql", "parameters", "ssl_key_file"])
        let names = try await checkNames(of: certificate, on: host)
        return [
            "use your certificate for PostgreSQL" + (names.isEmpty ? "" : ", valid for \(names.joinedAsList("and"))")
        ]
    }

    /// A repeated run cannot change the certificate.
    func requireSameAsFirstRun(of node: NodeRecord, on host: Host) throws(NodeError) {
        let file = host.layout.serverCertificate
        guard let certificate,
            certificate != node.unfinishedSetupPlan?.pemFiles[file.fileName] ?? (try? OwnedFile.read(file))
        else { return }
        throw NodeError(
            """
            cannot use --server-cert: this node was set up with a different certificate
            HINT: Run the command again without the --server options. To change the certificate, see client-tls.md.
            """)
    }

    private func verify(_ certificate: String, key: String, issuedBy authority: String, on host: Host)
        async throws(NodeError)
    {
        guard !key.contains("ENCRYPTED"),
            let publicKey = try? await host.tools.run(["openssl", "pkey", "-pubout", "-passin", "pass:"], input: key)
        else {
            throw NodeError("--server-key is not an unencrypted private key\nHINT: Decrypt it with \"openssl pkey\".")
        }
        guard let certified = try? await host.tools.run(["openssl", "x509", "-noout", "-pubkey"], input: certificate)
        else {
            throw NodeError("--server-cert does not contain a certificate")
        }
        guard certified == publicKey else {
            throw NodeError(
                "--server-key does not match the first certificate in --server-cert\nHINT: The node's own certificate must come first."
            )
        }
        try await host.withScratchDirectory { directory throws(NodeError) in
            let (chain, root) = (directory.appending("server.crt"), directory.appending("ca.crt"))
            try OwnedFile.write(chain, certificate, for: .owner)
            try OwnedFile.write(root, authority, for: .owner)
            let script =
                "openssl verify -no-CApath -purpose sslserver -CAfile \"$1\" -untrusted \"$2\" \"$2\" 2>&1 || true"
            let output = try await host.tools.run(["sh", "-c", script, "sh", root.string, chain.string])
            if output.hasSuffix(": OK\n") { return }
            let reason = output.split(whereSeparator: \.isNewline).first { $0.contains("lookup") }?.split(
                separator: ":"
            ).last
            throw NodeError(
                """
                could not verify --server-cert with the CA's certificate:\(reason ?? " --server-ca is not a certificate")
                HINT: --server-cert must be a current server certificate, followed by any intermediate certificates. \
                --server-ca must be the root certificate.
                """)
        }
    }

    /// Returns the certificate's names. Warns if they resolve only to other hosts, as those of another node's would.
    private func checkNames(of certificate: String, on host: Host) async throws(NodeError) -> [String] {
        let text = try await host.tools.run(
            ["openssl", "x509", "-noout", "-ext", "subjectAltName"], input: certificate)
        let names = text.split { $0 == "," || $0.isWhitespace }.compactMap { word in
            ["DNS:", "Address:"].first(where: word.hasPrefix).map { String(word.dropFirst($0.count)) }
        }
        var addresses: [IPAddress] = []
        for name in names {
            addresses += await HostResolver.addresses(of: name, by: host.time.now + .seconds(3)).compactMap {
                IPAddress($0)
            }
        }
        let own = InterfaceAddress.all.map(\.address)
        if !addresses.isEmpty, !addresses.contains(where: own.contains), !names.contains(where: { $0.hasPrefix("*") }) {
            host.printLine(
                "WARNING: no name in --server-cert (\(names.joinedAsList("and"))) resolves to an address of this node")
        }
        return names
    }

    @Sendable private static func readPEM(_ path: String) throws -> String {
        let text = String(decoding: try FileReading.bytes(FilePath(path)), as: UTF8.self)
        guard text.contains("-----BEGIN ") else {
            throw ValidationError("expected a PEM file. HINT: Convert other formats with openssl.")
        }
        return text.trimmingPrefix("\u{FEFF}").split(whereSeparator: \.isNewline).map { $0 + "\n" }.joined()
    }
}
