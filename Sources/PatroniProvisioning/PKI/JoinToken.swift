// The token that authorizes a node to join. It consists of the prefix `K1`, the hash of the cluster's CA certificate, a
// public ID and a secret.

/// A join token. Its CA hash authenticates the cluster to the new node, and its secret authenticates the new node to
/// the cluster.
struct JoinToken: Sendable, Equatable, CustomStringConvertible {
    var caHash: String
    /// The part of the token that is not secret. The client sends this ID to a still unverified join service to fetch
    /// the CA certificate.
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
                """
                invalid join token: expected 116 characters starting with "K1"
                HINT: Run "patroni token" on a database node to create a new token.
                """)
        }
        self.init(caHash: parts[0], publicID: parts[1], secret: parts[2])
    }

    /// A prefix of `publicID` that makes the client require the join service's dedicated certificate. Because the token
    /// carries this requirement, an impostor server cannot force a weaker verification. Earlier versions treat the
    /// prefix as random digits.
    static let verifiedServicePrefix = "000002"

    var requiresServiceCertificate: Bool { publicID.hasPrefix(Self.verifiedServicePrefix) }

    var description: String { "K1\(caHash).\(publicID).\(secret)" }
}
