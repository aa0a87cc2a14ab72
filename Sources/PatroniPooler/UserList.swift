// The contents of PgBouncer's `auth_file`. Performs no I/O.

import PatroniSupport

enum UserList {
    /// No password has a stored key that is all zeros.
    private static let unusableSecret: String = {
        let key = String(repeating: "A", count: 43) + "="
        return "SCRAM-SHA-256$4096:\(String(repeating: "A", count: 22))==$\(key):\(key)".doubleQuoted
    }()
    /// An entry is needed only until PgBouncer has loaded it. The limit bounds the file if roles are short-lived.
    private static let revokedRoleLimit = 1000

    static func secret(of role: String, in text: String) -> String? {
        let (start, quote) = (Array("\(role.doubleQuoted) \"".utf8), UInt8(ascii: "\""))
        return text.utf8.split(separator: UInt8(ascii: "\n")).first { $0.starts(with: start) }.map {
            String(
                decoding: Array($0.dropFirst(start.count).dropLast()).replacing([quote, quote], with: [quote]),
                as: UTF8.self)
        }
    }

    /// PgBouncer 1.25 and later keep accepting a role whose line has disappeared. A role of the `previous` text that is
    /// not in `secrets` therefore stays, with a secret that no password matches.
    static func text(secrets: [String: String], previous: String) -> String {
        let current = secrets.sorted { $0.key < $1.key }.map {
            (name: $0.key.doubleQuoted, secret: $0.value.doubleQuoted)
        }
        let names = Set(current.map(\.name))
        var (newlyRevoked, revoked) = ([String](), [String]())
        for line in previous.split(separator: "\n") {
            guard line.hasPrefix("\""), let space = line.lastIndex(of: " ") else { continue }
            let name = String(line[..<space])
            if names.contains(name) { continue }
            if line.hasSuffix(unusableSecret) { revoked.append(name) } else { newlyRevoked.append(name) }
        }
        if !newlyRevoked.isEmpty { revoked = newlyRevoked + revoked.prefix(revokedRoleLimit) }
        return (current + revoked.map { ($0, unusableSecret) }).map { "\($0.name) \($0.secret)\n" }.joined()
    }
}
