// Identifies the cluster and member that a request is meant for. An address is not enough, because it can be reassigned
// to another host.

import PatroniSupport

/// The expected or actual identity of a member. A missing field matches anything, because Patroni and older builds send
/// fewer fields.
package struct PeerIdentity: Sendable, Hashable {
    /// The HTTP header that identifies the intended recipient of a request. The recipient includes the same header in
    /// its response to show that it has verified its identity.
    package static let recipientHeader = "patroni-recipient"

    // The scope and name are percent-encoded, as in the header.
    private var scope: String?
    private var name: String?
    /// The accepted system identifiers. There is more than one during a major upgrade.
    private var systemIdentifiers: Set<String>

    package init(scope: String?, name: MemberName?, systemIdentifiers: [SystemIdentifier?] = []) {
        self.scope = scope?.urlEscaped(keepingSlashes: false)
        self.name = name?.text.urlEscaped(keepingSlashes: false)
        self.systemIdentifiers = Set(systemIdentifiers.compactMap { $0?.text })
    }

    /// The identity in the body of `GET /patroni`.
    package init(statusPage page: JSON) {
        self.init(
            scope: page["patroni"]?["scope"]?.string, name: page["patroni"]?["name"]?.string.map { MemberName($0) },
            systemIdentifiers: [page["database_system_identifier"]?.string.flatMap(SystemIdentifier.init)]
                + (ReplacedData(statusPage: page)?.systemIdentifiers ?? []))
    }

    package init(headerValue: String) {
        self.init(scope: nil, name: nil)
        for field in headerValue.split(separator: ";") {
            let parts = field.split(separator: "=", maxSplits: 1)
            guard parts.count == 2 else { continue }
            switch parts[0] {
            case "scope": scope = String(parts[1])
            case "name": name = String(parts[1])
            case "sysid": systemIdentifiers.insert(String(parts[1]))
            default: break
            }
        }
    }

    package var headerValue: String {
        let fields = [scope.map { "scope=\($0)" }, name.map { "name=\($0)" }].compactMap(\.self)
        return (fields + systemIdentifiers.sorted().map { "sysid=\($0)" }).joined(separator: ";")
    }

    /// Returns the expected identity of the member `name` in the same cluster.
    package func peer(named name: MemberName) -> PeerIdentity {
        var peer = self
        peer.name = name.text.urlEscaped(keepingSlashes: false)
        return peer
    }

    /// This identity without system identifiers, so that it matches a member of any Citus group. The groups of a Citus
    /// cluster share their scope, but each group has its own system identifier.
    package var matchingAnyCitusGroup: PeerIdentity {
        var identity = self
        identity.systemIdentifiers = []
        return identity
    }

    /// Returns a description of how `actual` differs from this expected identity, or nil if the identities match.
    package func mismatch(with actual: PeerIdentity) -> String? {
        if let scope, let other = actual.scope, scope != other { return "cluster \"\(other)\", not \"\(scope)\"" }
        if let name, let other = actual.name, name != other { return "member \"\(other)\", not \"\(name)\"" }
        guard let own = systemIdentifiers.min(), let other = actual.systemIdentifiers.min(),
            systemIdentifiers.isDisjoint(with: actual.systemIdentifiers)
        else { return nil }
        return "a database with system identifier \(other), not \(own)"
    }
}
