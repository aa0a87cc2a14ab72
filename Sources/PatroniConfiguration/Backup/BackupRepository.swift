// The location of a pgBackRest repository, written as a path or an S3 URL.

import PatroniSupport
import SystemPackage

/// A repository location. It never contains secrets, so it can be stored in the DCS and logged.
package enum BackupRepository: Sendable, Hashable, CustomStringConvertible {
    /// A directory that all nodes share.
    case directory(FilePath)
    case s3(S3Location)

    /// Parses `/path` or `s3://bucket/path?option=value&…`.
    package init(_ text: String) throws(ConfigurationError) {
        guard text.isValidPgBackRestValue else {
            throw Self.invalid("it is empty, or contains control characters or surrounding spaces")
        }
        if text.hasPrefix(S3Location.scheme) {
            self = .s3(try S3Location(text.dropFirst(S3Location.scheme.count)))
            return
        }
        let path = FilePath(text).lexicallyNormalized()
        guard path.isAbsolute, path != "/", path.string.isValidPgBackRestValue else {
            throw Self.invalid("expected the absolute path of a directory, or s3://BUCKET/PATH?region=REGION")
        }
        self = .directory(path)
    }

    /// Returns an error if a new stanza would be stored unencrypted outside the cluster's own storage.
    package func encryptionProblem(hasPassphrase: Bool, allowsUnencrypted: Bool) -> String? {
        guard case .s3 = self, !hasPassphrase, !allowsUnencrypted else { return nil }
        return """
            backups to S3 require a passphrase, which cannot be added later
            HINT: Set backup.passphrase on every member (for "patroni init", PATRONI_BACKUP_PASSPHRASE), and keep a copy \
            outside the cluster. To store the backups unencrypted, add --unencrypted.
            """
    }

    /// The text that ``init(_:)`` parses.
    package var description: String {
        switch self {
        case .directory(let path): path.string
        case .s3(let location): location.url
        }
    }

    /// The rejected text is not quoted, because it might contain credentials.
    fileprivate static func invalid(_ reason: String) -> ConfigurationError {
        ConfigurationError("invalid backup repository: \(reason)")
    }
}

/// A path in a bucket of Amazon S3 or a compatible service.
package struct S3Location: Sendable, Hashable {
    fileprivate static let scheme = "s3://"

    package let url: String
    package let bucket: String
    /// The absolute path within the bucket.
    package let path: String
    package let host: String
    package let port: Int
    package let region: String
    /// `host` or `path`: the part of a request URL that contains the bucket name.
    package let uriStyle: String
    /// Whether the credentials come from the cloud instance's role instead of the local configuration.
    package let usesInstanceRole: Bool

    fileprivate init(_ text: Substring) throws(ConfigurationError) {
        if text.contains("@") {
            throw BackupRepository.invalid(
                "the URL must not contain credentials. HINT: Set PATRONI_BACKUP_S3_KEY and PATRONI_BACKUP_S3_SECRET.")
        }
        let location = text.prefix { $0 != "?" }
        let options = try Self.options(text.dropFirst(location.count + 1))
        let components = location.split(separator: "/")
        guard let first = components.first, location.first != "/", String(first).isPlainName,
            !components.contains(where: { $0 == "." || $0 == ".." })
        else { throw BackupRepository.invalid("expected s3://BUCKET/PATH") }
        guard options["endpoint"] != nil || options["region"] != nil else {
            throw BackupRepository.invalid(
                "the URL requires ?region=REGION for Amazon S3, or ?endpoint=HOST[:PORT] for another service")
        }
        let region = options["region"] ?? "us-east-1"
        let endpoint = (options["endpoint"] ?? "s3.\(region).amazonaws.com").trimmingPrefix("https://")
        guard !endpoint.contains("/"), let address = HostPortParser.split(String(endpoint), defaultPort: 443) else {
            throw BackupRepository.invalid("expected endpoint=HOST[:PORT] of a service that supports HTTPS")
        }
        let uriStyle = options["uri_style"] ?? (options["endpoint"] == nil ? "host" : "path")
        guard uriStyle == "host" || uriStyle == "path" else {
            throw BackupRepository.invalid("expected uri_style=host or uri_style=path")
        }
        guard options["auth"] == nil || options["auth"] == "instance-role" else {
            throw BackupRepository.invalid("expected auth=instance-role")
        }
        url = Self.scheme + text
        bucket = String(first)
        path = "/" + components.dropFirst().joined(separator: "/")
        (host, port) = (address.host, address.port)
        (self.region, self.uriStyle) = (region, uriStyle)
        usesInstanceRole = options["auth"] != nil
    }

    private static func options(_ query: Substring) throws(ConfigurationError) -> [String: String] {
        let names = ["endpoint", "region", "uri_style", "auth"]
        var options: [String: String] = [:]
        for pair in query.split(separator: "&") {
            let parts = pair.split(separator: "=", maxSplits: 1).map(String.init)
            guard parts.count == 2, names.contains(parts[0]), options.updateValue(parts[1], forKey: parts[0]) == nil
            else {
                throw BackupRepository.invalid("the URL options are \(names.joinedAsList("and")), each at most once")
            }
        }
        return options
    }
}

extension String {
    /// Whether pgBackRest's configuration format, which has no quoting, can represent the string.
    package var isValidPgBackRestValue: Bool {
        !isEmpty && first?.isWhitespace == false && last?.isWhitespace == false
            && !unicodeScalars.contains { $0.properties.generalCategory == .control }
    }

    /// Whether the string is safe as a file name, in a URL and on a command line.
    var isPlainName: Bool { first.map { $0 != "." && $0 != "-" } == true && allSatisfy(\.isPlainNameCharacter) }
}

extension Character {
    var isPlainNameCharacter: Bool { isASCII && (isLetter || isNumber || "._-".contains(self)) }
}
