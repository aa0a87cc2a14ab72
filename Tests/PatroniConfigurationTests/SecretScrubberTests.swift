// The removal of secrets from a bug report.

import PatroniSupport
import Testing

@testable import PatroniConfiguration

@Suite("Secret scrubber") struct SecretScrubberTests {
    @Test func `no secret setting remains in the configuration or in a log`() {
        let declared = Array(Schema.localSettingsByPath.keys) + Schema.dynamicSettingsByPath.keys
        let paths = Set(declared.filter { SecretNames.isSecret($0) && !$0.hasSuffix("authentication") })
        #expect(paths.count > 10)
        for path in paths.union(["notifications.url", "zookeeper.auth_data.digest", "restapi.http_extra_headers.X"]) {
            var tree = JSONObject()
            tree.set("plänted 'value", at: path.split(separator: ".").map(String.init)[...])
            let scrubber = SecretScrubber([tree])
            #expect(!scrubber.scrub(.object(tree)).text().contains("value"), "\(path)")
            #expect(scrubber.scrub("error near plänted 'value.") == "error near ***.", "\(path)")
        }
    }

    @Test func `former values and the query of any URL are removed`() {
        let scrubber = SecretScrubber([])
        let log = "Changed ssl_passphrase_command from '' to 'echo planted'\nChanged work_mem from '4MB' to '8MB'"
        #expect(scrubber.scrub(log) == "Changed ssl_passphrase_command to ***\nChanged work_mem from '4MB' to '8MB'")
        #expect(
            !scrubber.scrub(["tags": ["runbook": "http://wiki/page?key=planted"]] as JSON).text().contains("planted"))
    }

    @Test func `secrets in commands, URLs and rules are removed, and other values remain`() {
        let tree: JSONObject = [
            "etcd3": ["url": "https://user:planted-1@dcs:2379", "password": 12_345_678],
            "postgresql": [
                "authentication": ["superuser": ["username": "postgres"]],
                "parameters": ["archive_command": "upload --key=planted-2 %p", "app.api_key": "planted-3"],
                "pg_hba": ["host all all all ldap ldapbindpasswd=planted-4"], "callbacks": ["on_start": "a planted-5"],
            ],
        ]
        let scrubber = SecretScrubber([tree])
        let text = scrubber.scrub(.object(tree)).text() + scrubber.scrub("failed: upload --key=planted-2 pg_wal/1")
        #expect(!text.contains("planted") && !text.contains("12345678"))
        #expect(text.contains("dcs:2379") && text.contains("\"postgres\"") && text.contains("pg_wal/1"))
    }
}
