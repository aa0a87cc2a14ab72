// Converts the client TLS settings for NIOSSL. Files are read immediately, so that errors appear at startup.

import NIOSSL
import PatroniConfiguration

extension ClientTLSSettings {
    /// Whether the server certificate must be issued for the host.
    var checksHostName: Bool { verifiesServer && verifiesHostname }
}

extension TLSConfiguration {
    init(_ settings: ClientTLSSettings) throws(HTTPFailure) {
        self = .makeClientConfiguration()
        // The host name is checked per connection, by `NIOSSLClientHandler.verifying`.
        certificateVerification = settings.verifiesServer ? .noHostnameVerification : .none
        do throws(TLSFileError) {
            if let text = settings.caData, settings.verifiesServer {
                trustRoots = .certificates(try TLSFiles.certificates(in: text, "CA certificate"))
            } else if let file = settings.caFile, settings.verifiesServer {
                trustRoots = .certificates(try TLSFiles.certificates(file, "CA certificate"))
            }
            if let identity = settings.inlineIdentity {
                let chain = try TLSFiles.certificates(in: identity.certificate, "client certificate")
                certificateChain = chain.map { .certificate($0) }
                privateKey = .privateKey(try TLSFiles.key(in: identity.key, "private key"))
            } else if let identity = settings.identity {
                let chain = try TLSFiles.certificates(identity.certificateFile, "client certificate")
                certificateChain = chain.map { .certificate($0) }
                privateKey = .privateKey(try TLSFiles.key(identity, "private key"))
            }
        } catch { throw .tlsFailed(error.explanation) }
    }
}
