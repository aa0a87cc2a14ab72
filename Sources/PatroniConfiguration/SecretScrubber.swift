// Removes a configuration's secrets from text that leaves the cluster.

import Glibc
import PatroniSupport

/// Masks settings by their names, and removes the values of those settings from any other text.
package struct SecretScrubber: Sendable {
    private static let mask = HarmlessSettings.mask
    /// Replacing shorter values would make the text unreadable, and reveal them by their context.
    private static let minimumLength = 4
    private static let secretWords = ["passw", "passphrase", "secret", "token", "conninfo", "credential"]
    /// The sections in which every value can be a secret.
    private static let secretSections = ["auth", "auth_data", "http_extra_headers", "https_extra_headers"]
    private static let commandNames = ["callbacks", "pre_promote", "before_stop", "post_init", "post_bootstrap"]

    private enum Treatment { case keep, url, command, mask }

    /// Longest first, so that no secret is only partly replaced.
    private var secrets: [String] = []

    package init(_ configurations: [JSONObject]) {
        var found: Set<String> = []
        for tree in configurations {
            // A short value that only might be a secret would also match unrelated text.
            found.formUnion(HarmlessSettings.maskedTexts(in: tree).filter { $0.count >= 8 })
            _ = Self.transform(.object(tree), at: []) { text, treatment in
                found.formUnion(
                    Self.secrets(in: text, treatment).flatMap { $0.split(separator: "\n").map { String($0) } })
                return text
            }
        }
        secrets = found.filter { $0.count >= Self.minimumLength }.sorted { $0.count > $1.count }
    }

    package func scrub(_ text: String) -> String {
        text.utf8.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).map { bytes in
            var line = String(Substring(bytes))
            // Few lines contain a secret, and `strstr` is much faster than the replacement.
            for secret in secrets where strstr(line, secret) != nil {
                line = String(decoding: Array(line.utf8).replacing(secret.utf8, with: Self.mask.utf8), as: UTF8.self)
            }
            return Redaction.redactText(Self.maskingChangedValues(in: line))
        }.joined(separator: "\n")
    }

    /// Returns a configuration with only its harmless values.
    package func scrub(configuration: JSONObject) -> JSON { scrub(.object(HarmlessSettings.masking(configuration))) }

    package func scrub(_ json: JSON) -> JSON {
        Self.transform(json, at: []) { text, treatment in
            switch treatment {
            case .keep:
                scrub(text.hasPrefix("http://") || text.hasPrefix("https://") ? Redaction.redactURL(text) : text)
            case .url: scrub(Redaction.redactURL(text))
            case .command, .mask: text.isEmpty ? text : Self.mask
            }
        }
    }

    /// The agent logs each changed parameter with its values, which might no longer be in the configuration.
    private static func maskingChangedValues(in line: String) -> String {
        guard strstr(line, "Changed ") != nil, let start = line.firstRange(of: "Changed "),
            let values = line[start.upperBound...].firstRange(of: " from '"),
            line[values.upperBound...].split(separator: "' to '").contains(where: { quoted in
                let value = String(quoted[..<(quoted.lastIndex(of: "'") ?? quoted.endIndex)])
                let name = String(line[start.upperBound..<values.lowerBound])
                return value != "None" && HarmlessSettings.masking(value, ofParameter: name) != value
            })
        else { return line }
        return "\(line[..<values.lowerBound]) to \(mask)"
    }

    private static func transform(_ json: JSON, at path: [String], _ change: (String, Treatment) -> String) -> JSON {
        switch json {
        case .object(let object):
            .object(JSONObject(object.pairs.map { ($0.key, transform($0.value, at: path + [$0.key], change)) }))
        case .array(let values): .array(values.map { transform($0, at: path, change) })
        case .string(let text): .string(change(text, treatment(at: path)))
        case .int, .double: treatment(at: path) == .mask ? .string(change(json.text(), .mask)) : json
        case .bool, .null: json
        }
    }

    private static func treatment(at path: [String]) -> Treatment {
        let names = path.map { $0.lowercased() }
        let name = names.last ?? ""
        if name.hasSuffix("command") || names.contains(where: commandNames.contains) { return .command }
        if name == "password_encryption" || name == "server_tokens" { return .keep }
        if SecretNames.isSecret(name) || name.hasSuffix("key") || secretWords.contains(where: { name.contains($0) })
            || names.contains(where: secretSections.contains) || names == ["notifications", "url"]
        {
            return .mask
        }
        return ["url", "proxy", "repository"].contains(name) ? .url : .keep
    }

    private static func secrets(in text: String, _ treatment: Treatment) -> [String] {
        switch treatment {
        case .mask: return [text, text.urlEscaped(keepingSlashes: false)]
        case .keep, .url: return []
        case .command:
            // A log shows a command with its placeholders expanded, so each argument is a secret of its own.
            let words = text.split { $0.isWhitespace || "'\"=".contains($0) }.dropFirst()
            return words.filter { !$0.hasPrefix("--") && !$0.hasPrefix("/") && !$0.contains("%") && $0.count >= 8 }
                .map { String($0) }
        }
    }
}
