// The word that lets a machine join: `K1`, the hash of the cluster's authority, a name and a secret.

/// The hash tells the new machine that it speaks to the right cluster, the secret tells the cluster that the machine is invited.
struct JoinToken: Sendable, Equatable, CustomStringConvertible {
    var authorityHash: String
    /// Shown before the door has proved itself, and good for the authority's public certificate alone.
    var name: String
    var secret: String

    init(authorityHash: String, name: String, secret: String) {
        (self.authorityHash, self.name, self.secret) = (authorityHash, name, secret)
    }

    init(_ text: String) throws(MachineFailure) {
        let word = text.filter { !$0.isWhitespace }
        let parts = word.dropFirst(2).split(separator: ".").map { $0.lowercased() }
        guard word.hasPrefix("K1"), parts.map(\.count) == [64, 16, 32],
            parts.joined().allSatisfy({ $0.isASCII && $0.isHexDigit })
        else {
            throw MachineFailure(
                "this is no whole token: one has 116 characters and begins with K1. patroni token, on a database "
                    + "server of the cluster, prints a new one")
        }
        self.init(authorityHash: parts[0], name: parts[1], secret: parts[2])
    }

    /// Starts the name of every token whose join service has its own certificate. The token, not the server, determines how the
    /// server is verified, so an impostor cannot force a downgrade. Earlier versions treat the prefix as random digits.
    static let verifiedServicePrefix = "000002"

    var requiresServiceCertificate: Bool { name.hasPrefix(Self.verifiedServicePrefix) }

    var description: String { "K1\(authorityHash).\(name).\(secret)" }
}
