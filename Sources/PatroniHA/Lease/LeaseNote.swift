// What an agent leaves beside the data for its successor, in case the store is away then.

import PatroniClusterModel
import PatroniSupport

/// No other member can have become the leader before `until`. That also holds for this member's next agent: until then it may
/// go on as this one would, with the lease and by asking the other members in failsafe mode.
package struct LeaseNote: Sendable, Hashable {
    package var member: MemberName
    package var until: Moment
    /// All members that the store may list in `failsafe`, without this one; nil: it is not known to list this member.
    package var circle: [MemberName: String]?

    package init(member: MemberName, until: Moment, circle: [MemberName: String]?) {
        self.member = member
        self.until = until
        self.circle = circle
    }

    /// `boot`: identifies the machine's run. Moments count from its beginning and mean nothing after a reboot.
    package func text(boot: String) -> String {
        var object: JSONObject = [
            "member": .string(member.text), "boot": .string(boot), "until": .int(until.nanoseconds),
        ]
        if let circle {
            object["failsafe"] = .object(
                JSONObject(circle.sorted { $0.key < $1.key }.map { ($0.key.text, JSON.string($0.value)) }))
        }
        return object.text()
    }

    /// Nil: the note is another member's whose data were copied, is older than the machine's start, or can't be read.
    package init?(_ text: String, of member: MemberName, boot: String) {
        guard let object = (try? JSON.parse(text))?.object, object["member"]?.string == member.text,
            object["boot"]?.string == boot, let until = object["until"]?.int
        else { return nil }
        var circle: [MemberName: String]?
        if let map = object["failsafe"]?.object {
            circle = [:]
            for (name, address) in map.pairs { circle?[MemberName(name)] = address.string }
        }
        self.init(member: member, until: Moment(nanoseconds: until), circle: circle)
    }
}
