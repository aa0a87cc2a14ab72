// The replacement of the CA, with real openssl and etcd.

import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniProvisioning

struct CARotationTests {
    private func replaceCA(on machine: TestMachine) async throws {
        let trust = TrustedCAs(layout: machine.layout, runsEtcd: true)
        let new = try await CertificateAuthority(host: machine.host).createSuccessor(for: "shop")
        let old = try trust.fingerprint()
        try trust.add(new.certificate)
        try await RotationParticipant(host: machine.host, node: machine.record).replaceCertificates(
            caKey: new.key, witnessIdentity: nil)
        try trust.replace(old, with: new.certificate)
    }

    @Test func `a client with an old CA verifies the new certificates, but not the reverse`() async throws {
        let machine = try await TestMachine(2)
        let former = try await TestMachine(3, beside: machine)
        let member = machine.layout.memberCertificateAndKeyFile.string
        for _ in 1...2 {
            try await replaceCA(on: machine)
            try await machine.certificates().renew()
            for ca in [former.layout.caCertificate, machine.layout.caCertificate] {
                try await machine.host.tools.run([
                    "openssl", "verify", "-trusted", ca.string, "-untrusted", member, member,
                ])
            }
            let stale = former.layout.memberCertificateAndKeyFile.string
            #expect(
                try await !machine.host.tools.succeeds([
                    "openssl", "verify", "-trusted", machine.layout.caCertificate.string, "-untrusted", member, stale,
                ]))
        }
        #expect(CertificateAuthority.certificates(in: try OwnedFile.read(machine.layout.etcdCACertificate)).count == 1)
    }

    @Test func `files that the rotation would not replace are refused`() async throws {
        let (machine, foreign) = (try await TestMachine(2), try await TestMachine(3))
        let own = try await TestMachine(4, beside: machine)
        func problem(_ key: String, _ file: FilePath) async -> String {
            await complaint {
                try await CARotationCheck(host: machine.host).run([
                    "postgresql": ["parameters": [key: .string(file.string)]]
                ])
            }
        }
        #expect(await problem("ssl_cert_file", own.layout.memberCertificateAndKeyFile).contains("would become invalid"))
        #expect(await problem("ssl_ca_file", own.layout.caCertificate).contains("would stay trusted"))
        for other in [machine, foreign] {
            #expect(await problem("ssl_cert_file", other.layout.memberCertificateAndKeyFile) == "")
            #expect(await problem("ssl_ca_file", other.layout.caCertificate) == "")
        }
    }

    @Test func `etcd uses a new CA only after a restart`() async throws {
        let machine = try await TestMachine(2)
        let former = try await TestMachine(3, beside: machine)
        func query(from client: TestMachine) async throws(NodeError) {
            try await EtcdAdmin(client.host, seedURLs: []).post(
                to: machine.url, path: "kv/range", body: ["key": "AA=="])
        }
        try machine.startEtcd()
        try await retrying(within: .seconds(30)) { () throws(NodeError) in try await query(from: former) }
        try await replaceCA(on: machine)
        try await query(from: former)
        machine.stopEtcd()
        try machine.startEtcd()
        try await retrying(within: .seconds(30)) { () throws(NodeError) in try await query(from: machine) }
        try await former.certificates().renew()
        #expect(await complaint { try await query(from: former) } != "")
    }

    @Test func `a node performs only signed requests for itself, in order`() async throws {
        let machine = try await TestMachine(2)
        let witness = try await TestMachine(3, beside: machine, role: .witness)
        let stranger = try await TestMachine(4)
        try OwnedFile.createDirectory(witness.layout.lockFile.parent, for: .owner)
        let server = try await RotationRequestHandler(RotationParticipant(host: witness.host, node: witness.record))
            .listen()
        let node = RotationPlan.Node(name: "pg3", address: "127.0.0.3", isWitness: true)
        let secrets = RotationSecrets(
            id: "id", kind: .ca, replaces: try TrustedCAs(layout: machine.layout, runsEtcd: true).fingerprint(),
            caCertificate: try await CertificateAuthority(host: machine.host).createSuccessor(for: "shop").certificate)
        var request = RotationRequest(recipient: "pg2", rotationID: "id", step: .stage, secrets: secrets)
        let client = RotationClient(host: machine.host)
        #expect(await complaint { _ = try await client.send(request, to: node) }.contains("403"))
        request.recipient = "pg3"
        var foreign = stranger.host
        foreign.layout.ports = machine.layout.ports
        try TrustedCAs(layout: stranger.layout, runsEtcd: false).add(try OwnedFile.read(machine.layout.caCertificate))
        #expect(await complaint { _ = try await RotationClient(host: foreign).send(request, to: node) }.contains("403"))
        // A node certificate does not identify a database node, which would receive the secrets.
        let asDatabaseNode = RotationPlan.Node(name: "pg3", address: "127.0.0.3")
        let message = await complaint { _ = try await client.send(request, to: asDatabaseNode) }
        #expect(message.contains("pg3 at 127.0.0.3") && !message.contains("https://"))
        #expect(try RotationState.read(witness.layout) == nil)
        #expect(try await client.send(request, to: node).completed == .stage)
        (request.step, request.secrets) = (.distrustOldCA, nil)
        #expect(await complaint { _ = try await client.send(request, to: node) }.contains("has not completed"))
        request.step = .trustNewCA
        #expect(try await client.send(request, to: node).completed == .trustNewCA)
        await server.stop(by: SystemClock().now + .seconds(1))
    }
}
