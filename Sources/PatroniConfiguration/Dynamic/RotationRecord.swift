// The record that `patroni rotate` keeps in the dynamic configuration.

import PatroniClusterModel
import PatroniSupport

/// The credential rotation in progress, and the credentials that earlier rotations have replaced. The dynamic
/// configuration is public, so the record contains no secrets.
package struct RotationRecord: Sendable, Equatable {
    package static let key = "credential_rotation"

    /// What is being rotated: `passwords` or `ca`. Nil if no rotation is in progress.
    package var inProgress: String?
    /// The nodes that take part in the rotation in progress.
    package var participants: [String] = []
    /// The nodes that were down during a rotation and have not returned yet.
    package var skipped: [String] = []
    /// The IDs of the completed rotations, and the fingerprints of the credentials that they have replaced.
    package var retired: [String] = []

    package init(dynamicConfiguration: JSONObject?) {
        let json = dynamicConfiguration?[Self.key]
        func strings(_ name: String) -> [String] { (json?[name]?.array ?? []).compactMap(\.string) }
        inProgress = json?["in_progress"]?.string
        (participants, skipped, retired) = (strings("participants"), strings("skipped"), strings("retired"))
    }

    /// The value of ``key``, or nil if the record is empty.
    package var json: JSON? {
        var fields = JSONObject()
        if let inProgress { fields["in_progress"] = .string(inProgress) }
        for (name, list) in [("participants", participants), ("skipped", skipped), ("retired", retired)]
        where !list.isEmpty {
            fields[name] = .array(list.map(JSON.string))
        }
        return fields.isEmpty ? .none : .some(.object(fields))
    }

    /// Returns whether a rotation is in progress without this node.
    package func excludes(_ node: String) -> Bool { inProgress != nil && !participants.contains(node) }

    /// Returns whether a rotation has replaced the passwords in the local configuration `settings`, or the CA whose
    /// certificate file has the contents `caCertificate`.
    package func hasRetired(settings: JSONObject?, caCertificate: String?) -> Bool {
        [settings.map(Self.fingerprint(ofPasswordsIn:)), caCertificate.map(Self.fingerprint(ofCA:))]
            .contains { $0.map(retired.contains) == true }
    }

    package static func fingerprint(ofPasswordsIn settings: JSONObject) -> String {
        var passwords: [String: String] = [:]
        for account in fingerprintedAccounts {
            let section = account == "restapi" ? "restapi.authentication" : "postgresql.authentication.\(account)"
            passwords[account] = settings.value("\(section).password")?.pythonText
        }
        return fingerprint(ofPasswords: passwords)
    }

    /// `passwords` is keyed by account.
    package static func fingerprint(ofPasswords passwords: [String: String]) -> String {
        "passwords-" + shortHash(fingerprintedAccounts.map { passwords[$0] ?? "" }.joined(separator: "\n"))
    }

    private static let fingerprintedAccounts = ["restapi", "superuser", "replication"]

    /// Returns the fingerprint of the first certificate in a PEM file.
    package static func fingerprint(ofCA pem: String) -> String {
        let first = pem.firstRange(of: "-----END").map { pem[..<$0.lowerBound] } ?? pem[...]
        return "ca-" + shortHash(first.filter { !$0.isWhitespace })
    }

    /// Returns 32 bits of an FNV-1a hash, which is too little to recover the passwords.
    private static func shortHash(_ text: String) -> String {
        let hash = text.utf8.reduce(UInt64(0xCBF2_9CE4_8422_2325)) { ($0 ^ UInt64($1)) &* 0x0100_0000_01B3 }
        return (hash >> 32).zeroPadded(8, radix: 16)
    }

    /// The file that patroni-care creates on a node that has missed a rotation. After a CA rotation, the agent on that
    /// node cannot read the record from the DCS.
    package static func missedRotationMarkerPath(scope: String) -> String {
        "/run/patroni-care/\(scope).missed-rotation"
    }

    package static func missedRotationMessage(node: String) -> String { missedRotationFinding(node: node).text }

    package static func missedRotationFinding(node: String) -> Finding {
        Finding(
            .blocking,
            "\(node) has missed a credential rotation, and stays out of the cluster until it has the new credentials",
            hint: """
                Run "patroni token" on a working database node, and then run the printed "patroni join" command on \
                \(node). The data on \(node) is kept.
                """)
    }
}
