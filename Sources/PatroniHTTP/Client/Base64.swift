// Base64 for HTTP basic authentication and for the JSON APIs of etcd, Consul and Kubernetes.

import FoundationEssentials
import PatroniSupport

/// Encodes and decodes Base64 with the standard alphabet of RFC 4648, using Foundation.
package enum Base64 {
    /// Encodes the UTF-8 bytes of `text`, with padding.
    package static func encode(_ text: String) -> String { Data(text.utf8).base64EncodedString() }

    /// Returns nil if `text` is not valid Base64. Padding is optional, and whitespace is an error.
    package static func decode(_ text: String) -> [UInt8]? {
        let padding = UInt8(ascii: "=")
        let digits = text.utf8.dropLast { $0 == padding }
        if digits.contains(padding) || digits.count % 4 == 1 { return nil }
        // Foundation requires the exact amount of padding.
        let padded = Data(digits) + repeatElement(padding, count: (4 - digits.count % 4) % 4)
        return Data(base64Encoded: padded).map { Array($0) }
    }

    /// Decodes the URL-safe alphabet, which JSON Web Tokens use. The standard alphabet is accepted as well.
    package static func decodeURLSafe(_ text: some StringProtocol) -> [UInt8]? {
        decode(text.escaping(["-": "+", "_": "/"]))
    }
}
