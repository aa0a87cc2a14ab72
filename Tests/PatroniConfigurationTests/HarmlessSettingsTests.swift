// The values of a configuration that are shown without credentials.

import PatroniSupport
import Testing

@testable import PatroniConfiguration

@Suite struct HarmlessSettingsTests {
    @Test(arguments: [
        "{ttl: 30, pause: true, synchronous_mode: quorum, slots: {a: {type: physical}}, standby_cluster: {host: h, port: 5}}",
        "{postgresql: {parameters: {work_mem: 8MB, ssl: 'on', wal_level: logical, pg_stat_statements.max: 9}}}",
        "{postgresql: {pg_hba_replica: ['host all all 10.0.0.0/8 scram-sha-256']}}",
        "{backup: {repository: 's3://b/p?region=r'}, bootstrap: {dcs: {ttl: 30}, initdb: [{encoding: UTF8}]}}",
    ])
    func `an ordinary setting is shown`(yaml: String) throws {
        let configuration = try #require(try YAML.parse(yaml).object)
        #expect(HarmlessSettings.masking(configuration) == configuration)
    }

    @Test(arguments: [
        "{postgresql: {parameters: {app.signing: s4711}}}", "{postgresql: {parameters_primary: {app.pin: 4711}}}",
        "{postgresql: {parameters: {log_x.key: s4711}}}", "{postgresql: {parameters: {archive_command: put s4711}}}",
        "{postgresql: {recovery_conf: {restore_command: get s4711}}}",
        "{standby_cluster: {restore_command: get s4711}}",
        "{postgresql: {pg_hba: ['host all all all ldap ldapbindpasswd=s4711']}}",
        "{postgresql: {my_method: {host: s4711}}}",
        "{bootstrap: {dcs: {postgresql: {parameters: {a.b: s4711}}}}}", "{unknown: [4711]}",
        "{etcd3: {hosts: ['u:4711@h']}}",
    ])
    func `any other value is masked, also in the text of a support archive`(yaml: String) throws {
        let configuration = try #require(try YAML.parse(yaml).object)
        let shown = JSON.object(HarmlessSettings.masking(configuration)).text()
        #expect(!shown.contains("4711") && shown.contains("***"))
        #expect(!SecretScrubber([configuration]).scrub(configuration: configuration).text().contains("4711"))
    }

    @Test func `a log omits the values of a parameter that could be a secret`() {
        let log =
            "Changed app.a from 'None' to 's4711'\nChanged work_mem from '4MB' to '8MB' (restart might be required)"
        let scrubbed = SecretScrubber([]).scrub(log)
        #expect(!scrubbed.contains("4711") && scrubbed.contains("8MB"))
    }
}
