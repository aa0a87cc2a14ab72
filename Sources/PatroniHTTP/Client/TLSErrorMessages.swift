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
        (verificationFailedErrorCode, "could not verify the server certificate"),
        ("ALERT_CERTIFICATE_EXPIRED", "the server rejected the client certificate because it has expired"),
        ("ALERT_UNKNOWN_CA", "the server rejected the client certificate because it does not trust the issuing CA"),
        ("ALERT_BAD_CERTIFICATE", "the server rejected the client certificate"),
        ("ALERT_CERTIFICATE_REQUIRED", "the server requires a client certificate, but none was sent"),
        (
            "WRONG_VERSION_NUMBER",
            "the server does not use TLS on this port (check whether the protocol should be http instead of https)"
        ),
    ]
    static let verificationFailedErrorCode = "CERTIFICATE_VERIFY_FAILED"

    /// Returns an explanation that includes the original error code, so that administrators can search for it.
    static func explain(_ error: any Error) -> String {
        let text = "\(error)"
        guard let (word, meaning) = explanations.first(where: { text.contains($0.0) }) else {
            return "TLS error: \(text)"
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
            return "the server certificate \(problem)"
        }
        return "the server certificate is not signed by a trusted CA; check the configured CA certificate"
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
