// Detects a client certificate with a common name, which etcd interprets as a username.

import NIOSSL
import PatroniConfiguration
import SystemPackage

/// Detects an etcd client certificate that has a common name. If etcd verifies client certificates and has
/// authentication enabled, it rejects every v3 HTTP request that uses a certificate with a common name, even if the
/// request has valid credentials.
package enum EtcdCommonNameCheck {
    /// Returns a warning for startup and `patroni preflight` if the etcd3 settings contain both credentials and a
    /// client certificate with a common name. This call blocks.
    package static func warning(_ dcs: DCSSettings) -> String? {
        guard case .etcd3(let settings) = dcs, settings.credentials != nil,
            let file = settings.tls.identity?.certificateFile,
            let certificate = try? NIOSSLCertificate.fromPEMFile(file.string).first,
            let name = commonName(of: certificate)
        else { return nil }
        return
            """
            etcd3.cert: the certificate in "\(file)" has the common name (CN) "\(name)". If etcd runs with \
            --client-cert-auth and authentication is enabled, etcd rejects all requests that use this certificate. \
            HINT: Use a certificate without a common name.
            """
    }

    /// NIOSSL exposes the common name only in the certificate's description.
    private static func commonName(of certificate: NIOSSLCertificate) -> String? {
        let fields = "\(certificate)".split(separator: ";")
        let key = "common_name="
        guard let field = fields.first(where: { $0.hasPrefix(key) })?.dropFirst(key.count) else { return nil }
        return field.hasSuffix(">") ? String(field.dropLast()) : String(field)
    }
}
