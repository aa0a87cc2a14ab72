// The server's TLS context: its certificate and key, and the CAs that verify client certificates.

import NIOSSL
import PatroniConfiguration

/// The server's TLS context. An open connection keeps its original context, so reloading certificates affects only new
/// connections (API-033).
struct ServerTLS: Sendable {
    let context: NIOSSLContext

    /// Reads the files immediately, so that an error appears before the first client connects.
    init(_ settings: ServerTLSSettings) throws(ServerFailure) {
        let identity = settings.identity
        var configuration: TLSConfiguration
        do throws(TLSFileError) {
            let chain = try TLSFiles.certificates(identity.certificateFile, "restapi.certfile")
            let key = try TLSFiles.key(identity, "private key (restapi.keyfile, restapi.keyfile_password)")
            configuration = .makeServerConfiguration(
                certificateChain: chain.map { .certificate($0) }, privateKey: .privateKey(key))
            // Without a configured CA, no client certificate is trusted. The system CAs are meant for servers, not for
            // clients of this API.
            configuration.trustRoots = .certificates(
                try settings.clientCAFile.map { file throws(TLSFileError) in
                    try TLSFiles.certificates(file, "restapi.cafile")
                } ?? [])
        } catch { throw .invalidTLSSettings(error.explanation) }
        configuration.minimumTLSVersion = .tlsv12
        if let ciphers = settings.ciphers { configuration.cipherSuites = ciphers }
        switch settings.verifyClient {
        case .none: configuration.certificateVerification = .none
        case .optional: configuration.certificateVerification = .optionalVerification
        case .required: configuration.certificateVerification = .noHostnameVerification
        }
        do {
            context = try NIOSSLContext(configuration: configuration)
        } catch {
            throw .invalidTLSSettings(
                """
                could not set up TLS for the REST API: certificate "\(identity.certificateFile)" does not match \
                its private key, or restapi.ciphers is invalid (\(error))
                """
            )
        }
    }
}
