// The subject of a certificate: a node or the join service.

import PatroniHTTP
import PatroniPlatform
import PatroniSupport

/// The subject name and extensions of a certificate. The initializer rejects an invalid node name or address, because
/// these values are written into an OpenSSL configuration file.
struct CertificateSubject: Sendable {
    /// The host name in the join service's certificate. It is not a valid member name, so no node can obtain a
    /// certificate for it.
    static let joinServiceName = "_join.patroni.invalid"
    static let joinService = CertificateSubject(
        unit: joinServiceName, usage: "serverAuth", names: ["DNS:\(joinServiceName)"])

    /// The X.509 subject name. The common name (CN) is omitted, because etcd's gateway rejects certificates with a CN
    /// when authentication is enabled.
    let distinguishedName: String
    let extensions: String

    init(name: String, address: String, virtualIPs: [IPAddress] = [], dnsNames: CertificateDNSNames? = nil)
        throws(NodeError)
    {
        try NodeRecord.validateName(name, describedAs: "member name")
        guard IPAddress(address) != nil, address.utf8.allSatisfy(Array("0123456789abcdefABCDEF.:".utf8).contains) else {
            throw NodeError("\(JSON.string(address).text()) is not a valid IP address")
        }
        // Allow both server and client authentication, because etcd's gateway connects to its own server with the
        // server certificate. List the IP address as a DNS name too, because libpq before version 15 compares it only
        // with DNS entries.
        var names = ["IP:\(address)", "IP:127.0.0.1", "DNS:localhost", "DNS:\(name)", "DNS:\(address)"]
        names += virtualIPs.flatMap { ["IP:\($0)", "DNS:\($0)"] }
        names += (dnsNames?.valid ?? []).map { "DNS:\($0)" }
        self.init(unit: name, usage: "serverAuth, clientAuth", names: names)
    }

    private init(unit: String, usage: String, names: [String]) {
        distinguishedName = "/O=patroni/OU=\(unit)"
        // OpenSSL 3 adds the authority key identifier by default, but 1.1.1 does not. Strict verifiers require it.
        extensions = """
            authorityKeyIdentifier = keyid
            basicConstraints = critical, CA:false
            keyUsage = critical, digitalSignature
            extendedKeyUsage = \(usage)
            subjectAltName = \(names.joined(separator: ", "))
            """
    }
}
