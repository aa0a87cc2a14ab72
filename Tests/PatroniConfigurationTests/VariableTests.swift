// Every variable that the reference documents has to arrive where the agent or patronictl looks.

import PatroniSupport
import Testing

@testable import PatroniConfiguration

@Suite struct VariableTests {
    /// A configuration from variables alone, complete enough for everything in it to mean something.
    static let member = [
        "SCOPE": "demo", "NAME": "one", "RESTAPI_LISTEN": "h:8008", "RESTAPI_USERNAME": "u", "RESTAPI_PASSWORD": "p",
        "RESTAPI_CERTFILE": "c", "RESTAPI_CAFILE": "ca", "CTL_USERNAME": "u", "CTL_PASSWORD": "p", "CTL_CERTFILE": "c",
        "POSTGRESQL_LISTEN": "h:5432", "POSTGRESQL_DATA_DIR": "/d", "SUPERUSER_USERNAME": "s",
        "REPLICATION_USERNAME": "r", "REWIND_USERNAME": "w",
    ]

    static let stores = [
        "etcd3": [
            "ETCD3_HOST": "h", "ETCD3_USERNAME": "u", "ETCD3_PASSWORD": "p", "ETCD3_CERT": "c", "ETCD3_SRV": "d",
        ],
        "etcd": ["ETCD_HOST": "h", "ETCD_USERNAME": "u", "ETCD_PASSWORD": "p", "ETCD_CERT": "c", "ETCD_SRV": "d"],
        "kubernetes": ["KUBERNETES_LABELS": "a: b"], "consul": ["CONSUL_HOST": "h", "CONSUL_CERT": "c"],
        "zookeeper": ["ZOOKEEPER_HOSTS": "h", "ZOOKEEPER_CERT": "c"],
        "citus": ["EMBEDDED_PATH": "/s", "CITUS_GROUP": "1", "CITUS_DATABASE": "d"],
        "exhibitor": ["EXHIBITOR_HOSTS": "h", "EXHIBITOR_PORT": "1", "EXHIBITOR_CERT": "c"],
    ]

    /// For lines of JSON only (`LogTests`).
    static let withoutEffect: Set = ["log.static_fields"]

    static let settings = Schema.localSettings.filter {
        !$0.environmentVariables.isEmpty && !$0.help.hasPrefix("Has no effect. Accepted for compatibility")
            && !withoutEffect.contains($0.path)
    }

    /// Another value than the default and than ``member``'s.
    static func sample(_ setting: Setting) -> String {
        switch (setting.path, setting.valueType) {
        case ("kubernetes.retriable_http_codes", _): "501"
        case ("log.loggers", _): "sample: DEBUG"
        case ("etcd.url", _), ("etcd.proxy", _), ("etcd3.url", _), ("etcd3.proxy", _), ("consul.url", _):
            "http://sample:77"
        case (_, .boolean): setting.defaultValue == true ? "off" : "on"
        case (_, .integer(let range, _)): "\(range.lowerBound + 77)"
        // A word that is refused has been read, too.
        case (_, .choice(let words)): words.last { .string($0.lowercased()) != setting.defaultValue } ?? "sample"
        case (_, .address), (_, .hostListWithPort): "sample:77"
        case (_, .mapping): "sample: value"
        case (_, .listOfMappings): "{port: 77}"
        case (_, .textOrList): "%(message)s sample"
        case (_, .text), (_, .list), (_, .lines), (_, .commandLineOptions), (_, .anything): "sample"
        }
    }

    /// What comes of the variables, as types.
    static func outcome(_ variables: [String: String]) -> String {
        let environment = Dictionary(uniqueKeysWithValues: variables.map { ("PATRONI_\($0.key)", $0.value) })
        do throws(ConfigurationError) {
            let tree = try ConfigurationLoader(path: nil, environment: environment).load().values
            return "\(try AgentConfiguration(local: tree)) \(try PatronictlConfiguration(local: tree))"
        } catch {
            return "refused: \(error)"
        }
    }

    @Test(arguments: settings.map(\.path))
    func `a documented variable reaches the typed configuration`(path: String) throws {
        let setting = try #require(Schema.localSettingsByPath[path])
        let store = Self.stores[setting.pathComponents[0]] ?? ["EMBEDDED_PATH": "/s"]
        let before = Self.member.merging(store) { $1 }
        #expect(!Self.outcome(before).hasPrefix("refused"), "\(Self.outcome(before))")
        for name in setting.environmentVariables {
            let after = Self.outcome(before.merging([name: Self.sample(setting)]) { $1 })
            #expect(after != Self.outcome(before), "PATRONI_\(name) is ignored")
        }
    }

    @Test func `an allowlist that can't be read lets nobody in, not everybody`() throws {
        let reader = EnvironmentReader(["PATRONI_RESTAPI_ALLOWLIST": "[10.0.0.0/8"])
        #expect(reader.settingsTree == ["restapi": ["allowlist": "[10.0.0.0/8"]])
        #expect(reader.warnings.count == 1)
    }
}
