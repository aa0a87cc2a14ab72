// Saves the lease on disk, so that a restarted agent can keep the primary running while the DCS is unreachable.

import PatroniClusterModel
import PatroniSupport

/// A lease that is saved on disk. No other member can have become the leader before `until`, so a restarted agent can
/// keep the primary running until then, and can extend the lease in failsafe mode.
package struct PersistedLease: Sendable, Hashable {
    package var member: MemberName
    package var until: Moment
    /// The other members that the DCS might list in `failsafe`, or nil if this member is not known to be listed.
    package var failsafePeers: [MemberName: String]?

    package init(member: MemberName, until: Moment, failsafePeers: [MemberName: String]?) {
        self.member = member
        self.until = until
        self.failsafePeers = failsafePeers
    }

    /// Serializes the lease. `bootID` identifies the host's current boot, because a ``Moment`` is meaningless after a
    /// reboot.
    package func serialized(bootID: String) -> String {
        var object: JSONObject = [
            "member": .string(member.text), "boot": .string(bootID), "until": .int(until.nanoseconds),
        ]
        if let failsafePeers {
            object["failsafe"] = .object(
                JSONObject(failsafePeers.sorted { $0.key < $1.key }.map { ($0.key.text, JSON.string($0.value)) }))
        }
        return object.text()
    }

    /// Parses a saved lease. Returns nil if the text is malformed or was written before the last reboot. Also returns
    /// nil if the text names another member, as happens in a cloned data directory.
    package init?(_ text: String, of member: MemberName, boot: String) {
        guard let object = (try? JSON.parse(text))?.object, object["member"]?.string == member.text,
            object["boot"]?.string == boot, let until = object["until"]?.int
        else { return nil }
        var failsafePeers: [MemberName: String]?
        if let map = object["failsafe"]?.object {
            failsafePeers = [:]
            for (name, address) in map.pairs { failsafePeers?[MemberName(name)] = address.string }
        }
        self.init(member: member, until: Moment(nanoseconds: until), failsafePeers: failsafePeers)
    }
}
