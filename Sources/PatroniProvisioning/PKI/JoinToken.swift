// The token that authorizes a node to join: `K1`, the hash of the cluster's CA certificate, a name and a secret.

/// A join token. Its CA hash authenticates the cluster to the new node, and its secret authenticates the new node to
/// the cluster.
struct JoinToken: Sendable, Equatable, CustomStringConvertible {
    var caHash: String
    /// The public part, which is sent before the join service is verified. It grants access only to the CA certificate.
    var publicID: String
    var secret: String

    init(caHash: String, publicID: String, secret: String) {
        (self.caHash, self.publicID, self.secret) = (caHash, publicID, secret)
    }

    init(_ text: String) throws(NodeError) {
        let word = text.filter { !$0.isWhitespace }
        let parts = word.dropFirst(2).split(separator: ".").map { $0.lowercased() }
        guard word.hasPrefix("K1"), parts.map(\.count) == [64, 16, 32],
            parts.joined().allSatisfy({ $0.isASCII && $0.isHexDigit })
        else {
            throw NodeError(
                "this is no whole token: one has 116 characters and begins with K1. patroni token, on a database "
                    + "server of the cluster, prints a new one")
        }
        self.init(caHash: parts[0], publicID: parts[1], secret: parts[2])
    }

    /// The prefix of the token's name if the join service has its own certificate. The client decides from this prefix
    /// how to verify the server, so an impostor server cannot force the weaker verification. Earlier versions treat the
    /// prefix as random digits.
    static let verifiedServicePrefix = "000002"

    var requiresServiceCertificate: Bool { publicID.hasPrefix(Self.verifiedServicePrefix) }

    var description: String { "K1\(caHash).\(publicID).\(secret)" }
}
