// One line of pg_hba.conf.

import PatroniPlatform
import PatroniSupport

/// A rule for TCP connections. Names keep their quotes, and the options after the method are not kept.
package struct HBARule: Sendable, Hashable {
    package var type: String
    package var database: String
    package var user: String
    /// A keyword, a host name, or a network in CIDR notation.
    package var address: String
    package var method: String

    /// Returns nil for a comment, an include directive, a `local` rule or an incomplete line.
    package init?(_ line: some StringProtocol) {
        var isQuoted = false
        var words = line.prefix { $0 != "#" }.split {
            if $0 == "\"" { isQuoted.toggle() }
            return $0.isWhitespace && !isQuoted
        }.map { String($0) }
        while let index = words.dropLast().firstIndex(where: { $0.hasSuffix(",") }) {
            words[index] += words.remove(at: index + 1)
        }
        if words.count >= 6, IPAddress(words[3]) != nil, let network = IPNetwork("\(words[3])/\(words[4])") {
            words.replaceSubrange(3...4, with: ["\(network.address)/\(network.prefixLength)"])
        }
        guard words.count >= 5, words[0].hasPrefix("host") else { return nil }
        (type, database, user, address, method) = (words[0], words[1], words[2], words[3], words[4])
    }

    package var text: String { [type, database, user, address, method].joined(separator: " ") }
    package var admits: Bool { method != "reject" }
    package var network: IPNetwork? { address.contains("/") ? IPNetwork(address) : nil }
    package var isForEveryAddress: Bool { address == "all" || network?.prefixLength == 0 }
    package var isForReplication: Bool { database.split(separator: ",").contains("replication") }
}
