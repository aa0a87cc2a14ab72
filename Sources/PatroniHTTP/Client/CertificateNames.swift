// Checks that a server certificate was issued for the host that the client meant to reach (RFC 9110, 4.3.4).

import NIOCore
import NIOSSL
import PatroniPlatform
import PatroniSupport

/// The DNS names and IP addresses for which a certificate was issued. This type replaces NIOSSL's host name check,
/// which accepts any certificate that contains the peer's IP address and rejects host names with underscores.
package struct CertificateNames: Sendable {
    /// The code that appears in the error message if a certificate does not match the host name.
    package static let mismatchErrorCode = "failedToValidateHostname"

    private var dnsNames: [String] = []
    private var addresses: [[UInt8]] = []

    /// Reads the first certificate in `pem`.
    package init?(pem: String) {
        guard let certificate = try? NIOSSLCertificate.fromPEMBytes(Array(pem.utf8)).first else { return nil }
        self.init(certificate)
    }

    init(_ certificate: NIOSSLCertificate) {
        let alternatives = certificate._subjectAlternativeNames()
        for name in alternatives {
            if name.nameType == .dnsName { dnsNames.append(String(decoding: name.contents, as: UTF8.self)) }
            if name.nameType == .ipAddress { addresses.append(Array(name.contents)) }
        }
        // Use the common name only if the certificate has no subject alternative names. In that case the common name is
        // the last field of the certificate's description.
        let text = certificate.description
        if alternatives.isEmpty, let field = text.firstRange(of: ";common_name=") {
            dnsNames = [String(text[field.upperBound...].dropLast())]
        }
    }

    /// Returns whether the certificate is valid for `host`. An IP address is compared only with the certificate's IP
    /// addresses, and a host name only with its DNS names.
    package func covers(_ host: String) -> Bool {
        if let address = IPAddress(host) { return addresses.contains(address.bytes) }
        let labels = Self.dnsLabels(of: host)
        return dnsNames.contains { Self.matches(pattern: Self.dnsLabels(of: $0), labels) }
    }

    /// Returns whether a host name matches a certificate's name pattern, both given as DNS labels. A wildcard is valid
    /// only in the leftmost label, matches only within that label, and never matches an IDNA label.
    private static func matches(pattern: [[UInt8]], _ labels: [[UInt8]]) -> Bool {
        guard let desired = pattern.first, let label = labels.first, !label.isEmpty,
            pattern.dropFirst() == labels.dropFirst()
        else { return false }
        let parts = desired.split(separator: UInt8(ascii: "*"), omittingEmptySubsequences: false)
        guard parts.count == 2 else { return desired == label }
        return label.count >= desired.count && !label.starts(with: "xn--".utf8) && label.starts(with: parts[0])
            && label.suffix(parts[1].count) == parts[1]
    }

    /// Splits a host name at its dots and lowercases the parts. A trailing dot is ignored.
    private static func dnsLabels(of name: String) -> [[UInt8]] {
        var bytes = name.asciiLowercasedBytes
        if bytes.last == UInt8(ascii: ".") { bytes.removeLast() }
        return bytes.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false).map { Array($0) }
    }
}

extension NIOSSLClientHandler {
    /// Creates a TLS handler that sends application data only if the server certificate is valid for one of
    /// `acceptedNames`. If that list is empty, host names are not checked.
    static func verifying(
        _ acceptedNames: [String], host: String, target: String, context: NIOSSLContext
    ) throws -> NIOSSLClientHandler {
        // SNI does not allow IP addresses.
        let serverName = IPAddress(host) == nil ? host : nil
        if acceptedNames.isEmpty { return try NIOSSLClientHandler(context: context, serverHostname: serverName) }
        return try _makeSSLClientHandler(context: context, serverHostname: serverName) { certificate, channel in
            if acceptedNames.contains(where: CertificateNames(certificate).covers) {
                return channel.eventLoop.makeSucceededVoidFuture()
            }
            return channel.eventLoop.makeFailedFuture(
                HTTPFailure.tlsFailed(
                    "\(target): the server certificate is not valid for \"\(host)\" (\(CertificateNames.mismatchErrorCode))"
                ))
        }
    }
}
