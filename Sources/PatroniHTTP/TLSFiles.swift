// Loads certificates and keys for both the server and the client.

import NIOSSL
import PatroniConfiguration
import SystemPackage

/// An unusable certificate or key. The explanation names the file.
struct TLSFileError: Error {
    var explanation: String
}

enum TLSFiles {
    /// Loads the certificates from a PEM file. `what` labels the file in error messages, for example with its setting
    /// name or "client certificate".
    static func certificates(_ file: FilePath, _ what: String) throws(TLSFileError) -> [NIOSSLCertificate] {
        do {
            let found = try NIOSSLCertificate.fromPEMFile(file.string)
            if !found.isEmpty { return found }
        } catch {
            throw TLSFileError(
                explanation: "could not load \(what) \"\(file)\": expected a readable PEM file (\(error))")
        }
        throw TLSFileError(explanation: "could not load \(what) \"\(file)\": the file does not contain a certificate")
    }

    static func certificates(in text: [UInt8], _ what: String) throws(TLSFileError) -> [NIOSSLCertificate] {
        if let found = try? NIOSSLCertificate.fromPEMBytes(text), !found.isEmpty { return found }
        throw TLSFileError(explanation: "could not load \(what): the configured value is not a PEM certificate")
    }

    static func key(in text: [UInt8], _ what: String) throws(TLSFileError) -> NIOSSLPrivateKey {
        if let key = try? NIOSSLPrivateKey(bytes: text, format: .pem) { return key }
        throw TLSFileError(explanation: "could not load \(what): the configured value is not a PEM private key")
    }

    static func key(_ identity: TLSIdentity, _ what: String) throws(TLSFileError) -> NIOSSLPrivateKey {
        let file = identity.keyFile ?? identity.certificateFile
        do {
            guard let password = identity.keyPassword else {
                return try NIOSSLPrivateKey(file: file.string, format: .pem)
            }
            return try NIOSSLPrivateKey(file: file.string, format: .pem) { provide in provide(Array(password.utf8)) }
        } catch {
            throw TLSFileError(
                explanation:
                    """
                    could not load \(what) "\(file)": expected a readable PEM file and, if the key is encrypted, \
                    the correct password (\(error))
                    """
            )
        }
    }
}
