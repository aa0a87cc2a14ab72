// Explains TLS failures to administrators. NIOSSL gives no reason for a rejected certificate, so the certificate is
// inspected here.

import NIOCore
import NIOPosix
import NIOSSL
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

enum TLSErrorMessages {
    /// Substrings of NIOSSL error messages, with their explanations.
    private static let explanations = [
        (verificationFailedErrorCode, "its certificate is not accepted"),
        ("ALERT_CERTIFICATE_EXPIRED", "it refuses our certificate, which has expired"),
        ("ALERT_UNKNOWN_CA", "it refuses our certificate, and does not know who signed it"),
        ("ALERT_BAD_CERTIFICATE", "it refuses our certificate"),
        ("ALERT_CERTIFICATE_REQUIRED", "it wants a certificate of ours, and we have none"),
        ("WRONG_VERSION_NUMBER", "it does not speak TLS there: is it http instead of https?"),
    ]
    static let verificationFailedErrorCode = "CERTIFICATE_VERIFY_FAILED"

    /// Returns an explanation that includes the original error code, so that administrators can search for it.
    static func explain(_ error: any Error) -> String {
        let text = "\(error)"
        guard let (word, meaning) = explanations.first(where: { text.contains($0.0) }) else {
            return "TLS failed: \(text)"
        }
        return "\(meaning) (\(word))"
    }
}

/// Retrieves the certificate that a server presents, regardless of its issuer.
enum ServerCertificateInspector {
    /// Returns why the certificate was rejected, or nil if it could not be retrieved.
    static func rejectionReason(_ url: String, addresses: [String: String], at now: WallTime) async -> String? {
        guard let scheme = url.firstRange(of: "://"), url[..<scheme.lowerBound] == "https",
            let place = url[scheme.upperBound...].split(separator: "/").first?.split(separator: "@").last,
            let (host, port) = Endpoint.splitHostAndPort(String(place), defaultPort: 443),
            let certificate = await fetchCertificate(from: addresses[host] ?? host, port, name: host)
        else { return nil }
        if let problem = CertificateValidity(certificate).validityWarning(at: now),
            !CertificateValidity(certificate).isValid(at: now)
        {
            return "its certificate \(problem)"
        }
        return "its certificate is not signed by a trusted authority: is the CA certificate the right one?"
    }

    private static func fetchCertificate(from host: String, _ port: Int, name: String) async -> NIOSSLCertificate? {
        let loop = PatroniEventLoop.shared.next()
        let found = loop.makePromise(of: NIOSSLCertificate?.self)
        let limit = loop.scheduleTask(in: .seconds(2)) { found.succeed(nil) }
        defer { limit.cancel() }
        do {
            let context = try NIOSSLContext(configuration: .makeClientConfiguration())
            let connector = TCPConnector(port: port, targetDescription: name) { channel in
                let tls = try NIOSSLClientHandler(
                    context: context, serverHostname: IPAddress(name) == nil ? name : nil,
                    customVerificationCallback: { chain, verdict in
                        found.succeed(chain.first)
                        // Only the certificate is needed, so abort the handshake.
                        verdict.succeed(.failed)
                    })
                try channel.pipeline.syncOperations.addHandler(tls)
            }
            let channel = try await connector.connect(to: host, by: .now() + .seconds(2)).channel
            channel.closeFuture.whenComplete { _ in found.succeed(nil) }
            let certificate = try await found.futureResult.get()
            channel.close(promise: nil)
            return certificate
        } catch {
            found.succeed(nil)
            return nil
        }
    }
}
