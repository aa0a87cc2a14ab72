// The checks that one agent requests from another with `POST /probe`.

import PatroniClusterModel
import PatroniSupport

package enum MemberProbe: Sendable, Hashable {
    /// Whether the recipient's storage completes a write.
    case storage
    /// Which agent process the recipient is.
    case agent
    /// Which agent process the recipient reaches at the address of this member.
    case agentAtAddress(of: MemberName)

    package struct Result: Sendable, Hashable {
        package var isStorageWritable: Bool?
        /// See ``AgentInstance/id``. Nil if no agent was reached.
        package var agentID: String?

        package init(isStorageWritable: Bool? = nil, agentID: String? = nil) {
            self.isStorageWritable = isStorageWritable
            self.agentID = agentID
        }

        package init(json: JSON) {
            self.init(
                isStorageWritable: json["storage"]?.bool, agentID: json["agent"]?.string)
        }

        package var json: JSON {
            var object = JSONObject()
            object["storage"] = isStorageWritable.map(JSON.bool)
            object["agent"] = agentID.map(JSON.string)
            return .object(object)
        }
    }

    package init?(body: JSONObject) {
        switch (body["check"]?.string, body["member"]?.string) {
        case ("storage", nil): self = .storage
        case ("agent", nil): self = .agent
        case ("agent", let name?): self = .agentAtAddress(of: MemberName(name))
        default: return nil
        }
    }

    package var json: JSONObject {
        switch self {
        case .storage: ["check": "storage"]
        case .agent: ["check": "agent"]
        case .agentAtAddress(let name): ["check": "agent", "member": .string(name.text)]
        }
    }
}
