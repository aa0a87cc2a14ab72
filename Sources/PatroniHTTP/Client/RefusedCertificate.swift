// Why TLS failed, in an operator's words. The library gives no reason for a refused certificate, so it is examined here.

import NIOCore
import NIOPosix
import NIOSSL
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

enum TLSWords {
    /// Part of the library's text, and its meaning.
    private static let known = [
        (certificateRefused, "its certificate is not accepted"),
        ("ALERT_CERTIFICATE_EXPIRED", "it refuses our certificate, which has expired"),
        ("ALERT_UNKNOWN_CA", "it refuses our certificate, and does not know who signed it"),
        ("ALERT_BAD_CERTIFICATE", "it refuses our certificate"),
        ("ALERT_CERTIFICATE_REQUIRED", "it wants a certificate of ours, and we have none"),
        ("WRONG_VERSION_NUMBER", "it does not speak TLS there: is it http instead of https?"),
    ]
    static let certificateRefused = "CERTIFICATE_VERIFY_FAILED"

    /// The library's own code stays in the text, so that operators can search for it.
    static func explain(_ error: any Error) -> String {
        let text = "\(error)"
        guard let (word, meaning) = known.first(where: { text.contains($0.0) }) else { return "TLS failed: \(text)" }
        return "\(meaning) (\(word))"
    }
}

/// The certificate that a server shows, whichever authority signed it.
enum ShownCertificate {
    /// Why it is refused; nil when the server doesn't show it again.
    static func complaint(_ url: String, addresses: [String: String], at now: WallTime) async -> String? {
        guard let scheme = url.firstRange(of: "://"), url[..<scheme.lowerBound] == "https",
            let place = url[scheme.upperBound...].split(separator: "/").first?.split(separator: "@").last,
            let (host, port) = Endpoint.split(String(place), defaultPort: 443),
            let certificate = await look(at: addresses[host] ?? host, port, name: host)
        else { return nil }
        if let problem = CertificateLife(certificate).problem(at: now), !CertificateLife(certificate).isGood(at: now) {
            return "its certificate \(problem)"
        }
        return "its certificate is not signed by a trusted authority: is the CA certificate the right one?"
    }

    private static func look(at host: String, _ port: Int, name: String) async -> NIOSSLCertificate? {
        let loop = PatroniEventLoop.shared.next()
        let found = loop.makePromise(of: NIOSSLCertificate?.self)
        let limit = loop.scheduleTask(in: .seconds(2)) { found.succeed(nil) }
        defer { limit.cancel() }
        do {
            let context = try NIOSSLContext(configuration: .makeClientConfiguration())
            let connector = TCPConnector(port: port, target: name) { channel in
                let tls = try NIOSSLClientHandler(
                    context: context, serverHostname: IPAddress(name) == nil ? name : nil,
                    customVerificationCallback: { chain, verdict in
                        found.succeed(chain.first)
                        // Only the certificate is wanted, so the handshake ends here.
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
