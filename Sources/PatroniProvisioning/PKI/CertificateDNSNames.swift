// The setting `certificate.dns_names`.

import PatroniConfiguration
import PatroniSupport

/// The additional host names for a database node's certificate.
struct CertificateDNSNames: Sendable {
    /// The names that can be written into a certificate. An invalid entry does not block a renewal.
    let valid: [String]
    private let invalid: [String]

    /// Reads the node's configuration. There are no names while it is unreadable.
    init(of node: NodeRecord, _ layout: NodeLayout) {
        let value = node.role == .witness ? nil : node.localSettings(layout)?["certificate"]?["dns_names"]
        let names = value.map { Setting.stringList(from: $0) ?? [$0.text()] } ?? []
        (valid, invalid) = (names.filter(Self.isValid), names.filter { !Self.isValid($0) })
    }

    func requireValid() throws(NodeError) {
        guard let name = invalid.first else { return }
        throw NodeError(
            "invalid host name \(JSON.string(name).text()) in certificate.dns_names: expected a name such as db.example.com"
        )
    }

    /// Excludes wildcards, IP addresses, and the name of the join service.
    private static func isValid(_ name: String) -> Bool {
        let labels = name.split(separator: ".", omittingEmptySubsequences: false)
        return name.utf8.count <= 253 && labels.last?.allSatisfy(\.isNumber) == false
            && labels.allSatisfy { label in
                (1...63).contains(label.utf8.count) && label.first != "-" && label.last != "-"
                    && label.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") }
            }
    }
}
