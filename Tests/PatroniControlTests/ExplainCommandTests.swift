// The text that `patronictl config explain` prints for a member's response.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport
import Testing

@testable import PatroniControl

struct ExplainCommandTests {
    @Test(arguments: [(true, "pending restart"), (false, "in effect")])
    func `a value is not called effective while it waits for a restart`(isPending: Bool, label: String) throws {
        let response: JSON = [
            "name": "shared_buffers", "value": "128MB", "pending_restart": .bool(isPending),
            "layers": [["from": "dynamic configuration", "value": "1GB", "weight": "counts"]],
        ]
        let explanation = try #require(SettingExplanation(json: response))
        #expect(explanation.text(at: "pg1").contains("1GB  dynamic configuration (\(label))"))
    }
}
