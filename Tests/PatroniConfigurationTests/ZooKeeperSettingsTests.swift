// What the sections `zookeeper` and `exhibitor` mean.
// Facts: CFG-030, CFG-158, CFG-159, CFG-160, CFG-161, CFG-162, CFG-163, CFG-164.

import PatroniClusterModel
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniConfiguration

@Suite struct ZooKeeperSettingsTests {
    private func settings(_ yaml: String) throws -> ZooKeeperSettings {
        let tree = LegacyConfigurationSyntax.convertedToCurrentSyntax(
            try #require(try YAML.parse(yaml, source: "test").object))
        guard case .zookeeper(let settings) = try DCSSettings(tree: tree) else {
            throw ConfigurationError("another store")
        }
        return settings
    }

    @Test(arguments: [
        ("'a,b:77'", [Endpoint(host: "a", port: 2181), Endpoint(host: "b", port: 77)], ""),
        ("[a, '[::1]:77/x/y/']", [Endpoint(host: "a", port: 2181), Endpoint(host: "::1", port: 77)], "/x/y"),
    ]) func `servers, and a root behind the last`(hosts: String, endpoints: [Endpoint], root: String) throws {
        let found = try settings("zookeeper: {hosts: \(hosts)}")
        #expect(found.servers == .listed(endpoints))
        #expect(found.chrootPath == root)
        #expect(!found.usesTLS)
        #expect(found.aclEntries == [.fullAccessForAnyone])
    }

    @Test func `certificates, rights and logins`() throws {
        let found = try settings(
            """
            zookeeper:
              hosts: a
              use_ssl: true
              cacert: ca
              cert: mine
              key: its
              key_password: secret
              set_acls: {'CN=a,OU=b': [create, READ], 'digest:me:hash=': [ALL]}
              auth_data: {digest: 'me:secret'}
            """)
        #expect(found.usesTLS)
        #expect(found.tls.verifiesServer)
        #expect(found.tls.caFile == "ca")
        #expect(
            found.tls.identity == TLSIdentity(certificateFile: "mine", keyFile: "its", keyPassword: "secret"))
        #expect(
            found.aclEntries == [
                .init(permissions: 5, scheme: "x509", name: "CN=a,OU=b"),
                .init(permissions: 31, scheme: "digest", name: "me:hash="),
            ])
        #expect(found.authData == [.init(scheme: "digest", secret: "me:secret")])
        #expect(try !settings("zookeeper: {hosts: a, verify: false}").tls.verifiesServer)
    }

    @Test(arguments: ["exhibitor: {hosts: [a, b], port: 8181}", "zookeeper: {exhibitor: {hosts: [a, b], port: 8181}}"])
    func `Exhibitor in its own section, or where it once was`(yaml: String) throws {
        let expected = ExhibitorSettings(hosts: ["a", "b"], port: 8181, pollInterval: .seconds(300))
        #expect(try settings(yaml).servers == .exhibitor(expected))
    }
}
