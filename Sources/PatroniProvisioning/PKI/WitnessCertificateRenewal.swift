// Certificate renewal for a witness, which has no CA key. The request and the certificate are exchanged through etcd.

import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Requests a new certificate for this witness node. The witness signs the request with its current key, so that no
/// other etcd client can obtain a certificate in the witness's name.
struct WitnessCertificateRenewal {
    /// The minimum time between renewals. If the signing node's clock is behind, a new certificate can again be due for
    /// renewal, and this interval prevents a renewal loop.
    private static let minimumInterval = Duration.seconds(3600)
    private static let signingTimeout = Duration.seconds(60)

    private let certificates: NodeCertificates
    private var pending: (request: SigningRequest, signed: String, since: Moment)?
    private var lastRenewal: Moment?

    init(_ certificates: NodeCertificates) { self.certificates = certificates }

    /// Performs the next step of the renewal, and returns true if a new certificate was installed. Earlier versions
    /// stored the CA key on witnesses. That key is deleted once a database node has signed the new certificate.
    mutating func performNextStep(using keys: MaintenanceKeys) async throws(NodeError) -> Bool {
        let (host, name) = (certificates.host, certificates.node.name)
        let isDue =
            try certificates.isRenewalDue() && lastRenewal.map { host.time.now >= $0 + Self.minimumInterval } ?? true
        guard isDue || CertificateAuthority(host: host).hasPrivateKey else { return false }
        guard let pending else {
            let request = try await SigningRequest(host.tools)
            let signed = try await host.tools.run(
                [
                    "openssl", "cms", "-sign", "-binary", "-nodetach", "-outform", "PEM", "-signer",
                    host.layout.memberCertificateAndKeyFile.string,
                ],
                input: request.requestPEM)
            self.pending = (request, signed, host.time.now)
            try await keys.put(.request, forNode: name, value: signed)
            return false
        }
        if let certificate = try await keys.valuesByNode(.certificate)[name],
            let identity = await pending.request.certificateAndKeyPEM(with: certificate, host.tools)
        {
            self.pending = nil
            try await certificates.install(identity)
            try OwnedFile.remove(host.layout.caKey)
            lastRenewal = host.time.now
            try await keys.delete(.certificate, forNode: name)
            return true
        }
        if try await keys.valuesByNode(.request)[name] != pending.signed {
            try await keys.put(.request, forNode: name, value: pending.signed)
        }
        guard host.time.now - pending.since < Self.signingTimeout else {
            // The next attempt makes a new request, in case this one was rejected because of a temporary fault.
            self.pending = nil
            throw NodeError(
                """
                no database node has signed the certificate request of witness "\(name)". HINT: Check that \
                patroni-care.service is running on the database nodes, and that they run the same patroni-swift \
                version as the witness, or a later one.
                """)
        }
        return false
    }
}

/// Signs the certificate requests of witnesses on a database node. If several nodes sign the same request, the witness
/// can use any of the certificates.
struct WitnessCertificateSigner {
    private let host: Host
    /// The last rejected certificate request of each member. The same request is not verified twice.
    private var lastRejectedRequestByMember: [String: String] = [:]

    init(_ host: Host) { self.host = host }

    /// Signs the requests of current etcd members, and returns their names. A removed node gets no new certificate.
    mutating func signRequests(_ keys: MaintenanceKeys, _ etcdStatus: EtcdClusterStatus) async throws(NodeError)
        -> [String]
    {
        let requests = try await keys.valuesByNode(.request)
        var signed: [String] = []
        for member in etcdStatus.members {
            guard let request = requests[member.name], request != lastRejectedRequestByMember[member.name] else {
                continue
            }
            let verified: (subject: CertificateSubject, request: String, expiry: WallTime?)
            do throws(NodeError) { verified = try await verify(request, from: member) } catch {
                lastRejectedRequestByMember[member.name] = request
                throw NodeError("rejected the certificate request of \(JSON.string(member.name).text()): \(error)")
            }
            let certificate = try await CertificateAuthority(host: host)
                .sign(verified.request, for: verified.subject, expiringNoEarlierThan: verified.expiry)
            try await keys.put(.certificate, forNode: member.name, value: certificate)
            try await keys.delete(.request, forNode: member.name)
            signed.append(member.name)
        }
        return signed
    }

    private func verify(_ signed: String, from member: EtcdClusterStatus.Member) async throws(NodeError)
        -> (subject: CertificateSubject, request: String, expiry: WallTime?)
    {
        let subject = try CertificateSubject(name: member.name, address: member.address)
        return try await host.withScratchDirectory { [host] scratch throws(NodeError) in
            // `cms` checks only the signature. The signer's certificate is verified separately, because `cms` has no
            // option that excludes the system's CAs in both OpenSSL 1.1.1 and 3.
            let file = scratch.appending("signer")
            let request = try await host.tools.run(
                ["openssl", "cms", "-verify", "-noverify", "-binary", "-inform", "PEM", "-signer", file.string],
                input: signed)
            let signer = try OwnedFile.read(file)
            try await NodeCertificates.verify(signer, name: member.name, address: member.address, on: host)
            try await host.tools.run(["openssl", "req", "-config", "/dev/null", "-noout", "-verify"], input: request)
            return (subject, request, CertificateValidity(pem: signer)?.end)
        }
    }
}
