// The setting `certificate.dns_names`, with real certificates.

import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@testable import PatroniProvisioning

@Suite struct CertificateDNSNameTests {
    @Test(.fewAtATime) func `valid names are added to the certificate, and invalid ones are reported`() async throws {
        let node = try await TestMachine(1)
        let file = node.layout.configurationDirectory.appending("tls-names.yml")
        let invalid = [
            "*.example.com", "a, IP:10.9.9.9", "10.9.9.9", "_join.patroni.invalid", "a..b", "-a", "é", "a\\nb",
        ]
        for name in invalid {
            try AtomicFile.write(file, "certificate: {dns_names: [Shop.DB.example.com, \"\(name)\"]}\n")
            #expect(node.certificates().dnsNames.valid == ["Shop.DB.example.com"])
            #expect(throws: NodeError.self) { try node.certificates().dnsNames.requireValid() }
        }
        #expect(try node.certificates().isRenewalDue())
        try await node.certificates().renew()
        #expect(try !node.certificates().isRenewalDue())
        try await node.host.tools.run([
            "openssl", "verify", "-CAfile", node.layout.caCertificate.string, "-verify_hostname", "shop.db.example.com",
            node.layout.memberCertificateAndKeyFile.string,
        ])
    }
}
