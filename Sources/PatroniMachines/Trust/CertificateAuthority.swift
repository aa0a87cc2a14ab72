// The cluster's certificate authority, and the certificates that it signs for this machine.

import PatroniCore
import PatroniPlatform

/// Every machine has the authority's key, so each renews its own certificates, and any database server can take in a new machine.
struct CertificateAuthority: Sendable {
    static let certificateLife = Duration.seconds(365 * 86400)
    /// A certificate with less time left is renewed, which leaves months to notice that renewing fails.
    static let renewalMargin = Duration.seconds(120 * 86400)
    /// etcd reads the authority only when it starts, so this one is made to outlast the cluster.
    private static let ownLife = Duration.seconds(100 * 365 * 86400)
    /// A machine whose clock is behind accepts a certificate that was signed a moment ago.
    private static let backdating = Duration.seconds(86400)

    let host: Host
    private var layout: Layout { host.layout }

    /// A new authority, as PEM texts.
    func create(for scope: String) async throws(MachineFailure) -> (certificate: String, key: String) {
        let extensions = "basicConstraints = critical, CA:true, pathlen:0\nkeyUsage = critical, keyCertSign"
        return try await sign("/O=patroni/CN=\(scope)", extensions, life: Self.ownLife, isSelfSigned: true)
    }

    /// Writes new keys and certificates for the agent with its PostgreSQL, and for etcd.
    func issue(for machine: MachineRecord, life: Duration = certificateLife) async throws(MachineFailure) {
        // etcd's JSON gateway is a client of its own server with the server's certificate, so both purposes are needed.
        let extensions = """
            basicConstraints = critical, CA:false
            keyUsage = critical, digitalSignature
            extendedKeyUsage = serverAuth, clientAuth
            subjectAltName = IP:\(machine.address), IP:127.0.0.1, DNS:localhost, DNS:\(machine.name)
            """
        for (path, user) in identities(of: machine) {
            // Without a common name: once etcd has logins, its gateway refuses certificates that have one.
            let new = try await sign("/O=patroni/OU=\(machine.name)", extensions, life: life, isSelfSigned: false)
            try OwnedFile.write(path, new.certificate + new.key, for: .group(of: user))
        }
    }

    /// Also when a certificate is missing or can't be read.
    func isRenewalDue(for machine: MachineRecord) async throws(MachineFailure) -> Bool {
        for (path, _) in identities(of: machine) {
            let words = ["openssl", "x509", "-noout", "-checkend", "\(Self.renewalMargin.wholeSeconds)", "-in", path]
            if try await !host.tools.succeeds(words) { return true }
        }
        return false
    }

    /// The first certificate of `text`, alone, and its SHA-256 hash: further ones in the text gain no trust by it.
    static func first(in text: String, _ tools: Tools) async throws(MachineFailure) -> (pem: String, hash: String) {
        let output = try await tools.run(["openssl", "x509", "-fingerprint", "-sha256"], input: text)
        let parts = output.split(separator: "\n", maxSplits: 1)
        guard parts.count == 2, let hash = parts[0].split(separator: "=").last else {
            throw MachineFailure("openssl names no fingerprint of the cluster's authority")
        }
        return (String(parts[1]), hash.lowercased().filter(\.isHexDigit))
    }

    private func identities(of machine: MachineRecord) -> [(path: String, user: String)] {
        [(layout.memberIdentity, layout.postgres)] + (machine.runsEtcd ? [(layout.etcdIdentity, layout.etcd)] : [])
    }

    /// By `openssl ca`, as no other command of OpenSSL 3.0 sets the beginning of a certificate's life.
    private func sign(
        _ subject: String, _ extensions: String, life: Duration, isSelfSigned: Bool
    ) async throws(MachineFailure) -> (certificate: String, key: String) {
        try await host.withScratch { folder throws(MachineFailure) in
            let (settings, key, request) = (folder + "/openssl.cnf", folder + "/key", folder + "/request")
            try OwnedFile.write(folder + "/index", "", for: .owner)
            try OwnedFile.write(settings, Self.settings(in: folder, extensions), for: .owner)
            try await host.tools.run([
                "openssl", "req", "-config", settings, "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                "-nodes", "-subj", subject, "-keyout", key, "-out", request,
            ])
            let signer =
                isSelfSigned
                ? ["-selfsign", "-keyfile", key] : ["-cert", layout.authority, "-keyfile", layout.authorityKey]
            let now = host.time.wallTime
            let certificate = try await host.tools.run(
                [
                    "openssl", "ca", "-config", settings, "-batch", "-notext", "-in", request, "-startdate",
                    Self.date(now - Self.backdating), "-enddate", Self.date(now + life),
                ] + signer)
            return (certificate, try OwnedFile.read(key))
        }
    }

    private static func settings(in folder: String, _ extensions: String) -> String {
        """
        [req]
        distinguished_name = names
        [names]
        [ca]
        default_ca = cluster
        [cluster]
        database = \(folder)/index
        new_certs_dir = \(folder)
        serial = \(folder)/serial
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

    /// `20261225182000Z`.
    private static func date(_ time: WallTime) -> String { time.iso8601().filter(\.isNumber).prefix(14) + "Z" }
}
