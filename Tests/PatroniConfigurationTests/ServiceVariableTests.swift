// Environment variables that Kubernetes sets for Services.
// Facts: CFG-531.

import PatroniSupport
import Testing

@testable import PatroniConfiguration

@Suite struct ServiceVariableTests {
    @Test(
        arguments: ["", "_PERSISTENT", "_ETCD", "_ETCD3", "_CONSUL", "_DEMO_REPL", "_RESTAPI"], ["TCP", "UDP", "SCTP"])
    func `service variables are ignored without a warning`(service: String, transport: String) {
        let address = "\(transport.lowercased())://192.0.2.1:5432"
        let link = "PORT_5432_\(transport)"
        let variables = [
            "SERVICE_HOST": "192.0.2.1", "SERVICE_PORT": "5432", "SERVICE_PORT_POSTGRESQL": "5432", "PORT": address,
            link: address, "\(link)_PROTO": transport.lowercased(), "\(link)_PORT": "5432", "\(link)_ADDR": "192.0.2.1",
        ]
        let reader = EnvironmentReader(
            Dictionary(uniqueKeysWithValues: variables.map { ("PATRONI\(service)_\($0.key)", $0.value) }))
        #expect(reader.warnings.isEmpty)
        #expect(reader.settingsTree.isEmpty)
    }

    @Test func `no setting is mistaken for a service variable`() {
        for name in Schema.localSettings.flatMap(\.environmentVariables) {
            #expect(!KubernetesServiceVariable.matches(name: "PATRONI_\(name)", value: "2379"), "\(name)")
        }
    }
}
