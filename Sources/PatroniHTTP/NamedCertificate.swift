// A client certificate with a common name, which etcd takes for a login.

import NIOSSL
import PatroniConfiguration
import SystemPackage

/// Where etcd checks certificates and has logins on, it refuses every request of its third API over HTTP with such a certificate,
/// even one with a valid login.
package enum NamedCertificate {
    /// A warning for the start and for `patroni preflight`; nil: there is no such certificate beside a login. Blocking.
    package static func warning(_ store: StoreSettings) -> String? {
        guard case .etcd3(let settings) = store, settings.credentials != nil,
            let file = settings.tls.identity?.certificateFile,
            let certificate = try? NIOSSLCertificate.fromPEMFile(file.string).first,
            let name = commonName(of: certificate)
        else { return nil }
        return
            "etcd3.cert: the certificate in \(file) has the common name \(name): where etcd checks certificates"
            + " (--client-cert-auth) it refuses every login with it. Use one without a common name"
    }

    /// The library tells the name only in its description.
    private static func commonName(of certificate: NIOSSLCertificate) -> String? {
        let fields = "\(certificate)".split(separator: ";")
        let key = "common_name="
        guard let field = fields.first(where: { $0.hasPrefix(key) })?.dropFirst(key.count) else { return nil }
        return field.hasSuffix(">") ? String(field.dropLast()) : String(field)
    }
}
