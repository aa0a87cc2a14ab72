// Warns well before a certificate expires, because connections fail as soon as it does.

import NIOSSL
import PatroniConfiguration
import PatroniSupport
import SystemPackage

/// A configured certificate that has expired, will expire soon or is not yet valid.
package struct CertificateProblem: Sendable, Hashable, CustomStringConvertible {
    /// The setting that names the file.
    package var settingName: String
    package var file: FilePath
    package var isOutsideValidityPeriod: Bool
    var reason: String

    package var description: String { "\(settingName): the certificate in \"\(file)\" \(reason)" }

    /// Returns a problem for each configured certificate that is not valid or expires soon. Unreadable files are
    /// skipped, because they are reported when they are loaded. This call blocks.
    package static func find(in local: AgentConfiguration, at now: WallTime) -> [CertificateProblem] {
        var found: [CertificateProblem] = []
        for (setting, file, isBundle) in certificateFiles(in: local) where !found.contains(where: { $0.file == file }) {
            guard let all = try? NIOSSLCertificate.fromPEMFile(file.string) else { continue }
            let life = isBundle ? CertificateValidity(ofBundle: all) : all.first.map(CertificateValidity.init)
            guard let life, let reason = life.validityWarning(at: now) else { continue }
            found.append(
                CertificateProblem(
                    settingName: setting, file: file, isOutsideValidityPeriod: !life.isValid(at: now), reason: reason))
        }
        return found
    }

    private static func certificateFiles(in local: AgentConfiguration) -> [(
        setting: String, file: FilePath, isBundle: Bool
    )] {
        var files: [(String, FilePath?, Bool)] = [
            ("restapi.certfile", local.restAPI.tls?.identity.certificateFile, false),
            ("restapi.cafile", local.restAPI.tls?.clientCAFile, true),
            ("ctl.certfile", local.apiClient.tls.identity?.certificateFile, false),
            ("ctl.cacert", local.apiClient.tls.caFile, true),
        ]
        if let (section, tls) = local.dcs.clientTLS {
            files.append(("\(section).cert", tls.identity?.certificateFile, false))
            files.append(("\(section).cacert", tls.caFile, true))
        }
        return files.compactMap { setting, file, isBundle in file.map { (setting, $0, isBundle) } }
    }
}

extension DCSSettings {
    /// The configuration section and the TLS settings of the DCS client, if it uses certificate files.
    fileprivate var clientTLS: (section: String, tls: ClientTLSSettings)? {
        switch self {
        case .consul(let settings): ("consul", settings.tls)
        case .etcd(let settings): ("etcd", settings.tls)
        case .etcd3(let settings): ("etcd3", settings.tls)
        case .zookeeper(let settings): settings.usesTLS ? ("zookeeper", settings.tls) : nil
        case .embedded, .kubernetes: nil
        }
    }
}

/// The validity period of a certificate.
package struct CertificateValidity: Sendable, Hashable {
    package var start: WallTime
    package var end: WallTime

    /// The validity period of the first certificate in `pem`, or nil if there is none.
    package init?(pem: String) {
        guard let certificate = try? NIOSSLCertificate.fromPEMBytes(Array(pem.utf8)).first else { return nil }
        self.init(certificate)
    }

    init(start: WallTime, end: WallTime) {
        self.start = start
        self.end = end
    }

    init(_ certificate: NIOSSLCertificate) {
        start = WallTime(secondsSince1970: Int64(certificate.notValidBefore))
        end = WallTime(secondsSince1970: Int64(certificate.notValidAfter))
    }

    /// The validity period of the certificate that expires last, because a CA bundle can contain expired certificates
    /// that are no longer needed.
    init?(ofBundle certificates: [NIOSSLCertificate]) {
        guard let latest = certificates.map(Self.init).max(by: { $0.end < $1.end }) else { return nil }
        self = latest
    }

    package func isValid(at now: WallTime) -> Bool { start <= now && now < end }

    /// Returns a warning if the certificate is not valid or expires within 14 days, and otherwise nil. For a
    /// short-lived certificate, which is renewed automatically, the expiry warning starts only in the last fifth of its
    /// lifetime.
    func validityWarning(at now: WallTime) -> String? {
        if now < start { return "is not valid until \(start.iso8601()) (check the system clock)" }
        if now >= end { return "expired on \(end.iso8601())" }
        return end - now < min(.seconds(14 * 86400), (end - start) / 5) ? "expires on \(end.iso8601())" : nil
    }
}
