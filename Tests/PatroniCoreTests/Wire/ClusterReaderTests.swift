// Reading the same keys again and again comes to the same as reading them once.

import Testing

@testable import PatroniClusterModel

@Suite("Reading a cluster's keys again") struct ClusterReaderTests {
    private static let texts: [String: [String]] = [
        "initialize": ["", "7301234567890123456", "x"],
        "config": [#"{"ttl":30}"#, "[]", "{"],
        "leader": ["", "alpha", "beta"],
        "status": [#"{"optime":5,"slots":{"a":3}}"#, "{}", "?"],
        "optime/leader": ["7"],
        "members/alpha": [#"{"conn_url":"postgres://a/p","state":"running"}"#, "{}"],
        "members/beta": [#"{"conn_url":"postgres://b/p","xlog_location":9}"#, "gibberish"],
        "members/": ["{}"],
        "members/a/b": ["{}"],
        "failover": ["{}", #"{"member":"beta"}"#],
        "sync": [#"{"leader":"alpha","sync_standby":"beta"}"#],
        "history": [#"[[1,5,"no"]]"#],
        "failsafe": [#"{"alpha":"http://a"}"#, "[]"],
        "unheard-of": ["1"],
    ]

    @Test func `whatever changes in whatever order`() {
        var random = SystemRandomNumberGenerator()
        var reader = IncrementalClusterParser()
        var keys: [String: StoredKey] = [:]
        for version in 1...2000 {
            for (key, texts) in Self.texts where Int.random(in: 0..<4, using: &random) == 0 {
                let text = texts.randomElement(using: &random).map {
                    StoredKey(value: $0, version: KeyVersion(Int64(version)))
                }
                keys[key] = Bool.random(using: &random) ? text : nil
            }
            #expect(reader.read(keys) == Cluster(keys: keys))
        }
    }
}
