// Checks and renews this node's certificate files.

import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct NodeCertificates: Sendable {
    /// A certificate is renewed this long before it expires, which leaves months to notice a failure.
    static let renewalMargin = Duration.seconds(120 * 86400)

    let host: Host
    let node: NodeRecord
    private var layout: NodeLayout { host.layout }
    private var authority: CertificateAuthority { CertificateAuthority(host: host) }

    private var files: [(path: FilePath, user: String)] {
        [(layout.memberCertificateAndKeyFile, layout.postgresUser)]
            + (node.runsEtcd ? [(layout.etcdCertificateAndKeyFile, layout.etcdUser)] : [])
    }

    /// The addresses for which the member's certificate must be valid in addition to the node's own address.
    private var virtualIPs: [IPAddress] { VirtualIPSettings.of(node, layout)?.addresses.map(\.address) ?? [] }

    var dnsNames: CertificateDNSNames { CertificateDNSNames(of: node, layout) }

    private var lacksConfiguredName: Bool {
        let names = (try? OwnedFile.read(layout.memberCertificateAndKeyFile)).flatMap { CertificateNames(pem: $0) }
        return (virtualIPs.map(\.description) + dnsNames.valid).contains { names?.covers($0) != true }
    }

    /// The validity period of each certificate, or nil for a file that is missing or unreadable.
    private var validityPeriods: [CertificateValidity?] {
        files.map { file in (try? OwnedFile.read(file.path)).flatMap { CertificateValidity(pem: $0) } }
    }

    /// The earliest expiry of the certificates, or 1970 if one is missing.
    var earliestExpiry: WallTime {
        validityPeriods.compactMap { $0?.end ?? WallTime(secondsSince1970: 0) }.min() ?? host.time.wallTime
    }
    var latestExpiry: WallTime? { validityPeriods.compactMap { $0?.end }.max() }

    /// Returns whether a certificate is missing, not yet valid or about to expire, or lacks a configured name. An expiry
    /// does not count if a renewal would not help, because no certificate can outlast the CA certificate.
    func isRenewalDue() throws(NodeError) -> Bool {
        let (limits, now) = (try authority.validity(), host.time.wallTime)
        if lacksConfiguredName { return true }
        return validityPeriods.contains { period in
            guard let period else { return true }
            return period.start > max(now, limits.start) || period.end < min(now + Self.renewalMargin, limits.end)
        }
    }

    /// Replaces all keys and certificates. Requires the CA key.
    func renew() async throws(NodeError) {
        let expiry = latestExpiry
        for (path, user) in files {
            let servesClients = path == layout.memberCertificateAndKeyFile
            let subject = try CertificateSubject(
                name: node.name, address: node.address, virtualIPs: servesClients ? virtualIPs : [],
                dnsNames: servesClients ? dnsNames : nil)
            try OwnedFile.write(
                path, try await authority.makeCertificateAndKey(for: subject, expiringNoEarlierThan: expiry),
                for: .group(of: user))
        }
    }

    /// Installs a certificate that another node has signed, together with its key. The new certificate must be valid
    /// for at least as long as the current certificates.
    func install(_ identity: String) async throws(NodeError) {
        try await Self.verify(identity, name: node.name, address: node.address, on: host)
        guard let new = CertificateValidity(pem: identity), new.start <= (try authority.validity().start),
            new.end >= latestExpiry ?? new.end
        else {
            throw NodeError(
                """
                could not install the new certificate: it expires before the current certificate, or its start date is \
                later than that of the CA certificate
                """)
        }
        for (path, user) in files { try OwnedFile.write(path, identity, for: .group(of: user)) }
    }

    /// Throws unless the cluster's CA issued the first certificate in `pem` for this name and address. The clock is
    /// ignored.
    static func verify(_ pem: String, name: String, address: String, on host: Host) async throws(NodeError) {
        // -trusted excludes the system's CAs in every OpenSSL version. -CAfile would require -no-CAstore, which 1.1.1
        // lacks.
        try await host.tools.run(
            [
                "openssl", "verify", "-trusted", host.layout.caCertificate.string, "-no_check_time", "-purpose",
                "sslclient", "-verify_hostname", name, "-verify_ip", address,
            ],
            input: pem)
    }
}
