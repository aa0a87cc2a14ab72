// Values that are allowed, and with which a member can't do its work.

import Testing

@testable import PatroniConfiguration

@Suite struct HindrancesTests {
    @Test(arguments: [
        ("name: dc1/pg1", "Set \"name\" to \"dc1-pg1\""),
        ("consul: {token: \"abc\\n\"}", "\"consul.token\" ends with a newline"),
        ("etcd3: {username: u, password: \"abc\\r\\n\"}", "\"etcd3.password\" ends with a newline"),
        (
            "postgresql: {authentication: {replication: {password: \"abc\\n\"}}}",
            "\"postgresql.authentication.replication.password\" ends with a newline"
        ),
        ("scope: \"demo\\u00a0\"", "the value of setting \"scope\" contains an invisible character (U+00A0)"),
        (
            "{tags: {\"\\u200bnosync\": true}}",
            "the name of setting \"tags.\u{200B}nosync\" contains an invisible character (U+200B)"
        ),
        ("scope: “demo”", "the value of setting \"scope\" is enclosed in typographic quotes"),
    ])
    func `each is one line that names the setting and the remedy`(patch: String, words: String) throws {
        let found = ConfigurationWarnings.warnings(inLocal: try tree(minimal).patched(with: try tree(patch)))
        #expect(found.count == 1 && found[0].contains(words), "\(found)")
        #expect(!found.contains { $0.contains("abc") })
    }

    @Test func `an ordinary configuration has none`() throws {
        #expect(ConfigurationWarnings.warnings(inLocal: try tree(minimal)) == [])
    }
}
