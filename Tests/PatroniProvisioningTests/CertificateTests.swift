// Certificate renewal under wrong clocks and on witnesses, with real OpenSSL and etcd.

import PatroniHTTP
import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@testable import PatroniProvisioning
@testable import PatroniSupport

@Suite("Certificate renewal", .fewAtATime) struct CertificateTests {
    /// Checks both certificates as a peer with a correct clock does.
    private func isAccepted(_ node: TestMachine) async throws -> Bool {
        let layout = node.layout
        return try await node.host.tools.succeeds([
            "openssl", "verify", "-CAfile", layout.caCertificate.string, layout.memberCertificateAndKeyFile.string,
            layout.etcdCertificateAndKeyFile.string,
        ])
    }

    @Test(arguments: [300, 400, 20000, -2, -400, -15000])
    func `a renewal with a wrong clock leaves certificates that peers accept`(_ days: Int) async throws {
        let node = try await TestMachine(1)
        let before = try OwnedFile.read(node.layout.memberCertificateAndKeyFile)
        let certificates = node.certificates(clockOffset: days)
        #expect(try certificates.isRenewalDue() == (days > 0))
        try await certificates.renew()
        #expect(try OwnedFile.read(node.layout.memberCertificateAndKeyFile) != before)
        #expect(try await isAccepted(node))
        #expect(try !certificates.isRenewalDue() && !node.certificates().isRenewalDue())
    }

    @Test func `a clock beyond the end of the CA changes nothing`() async throws {
        let node = try await TestMachine(1)
        let before = try OwnedFile.read(node.layout.memberCertificateAndKeyFile)
        #expect(await complaint { try await node.certificates(clockOffset: 40000).renew() }.contains("the system time"))
        #expect(try OwnedFile.read(node.layout.memberCertificateAndKeyFile) == before)
    }

    @Test func `a cluster that was created with a clock that is ahead works when the clock is corrected`() async throws
    {
        #expect(try await isAccepted(try await TestMachine(1, time: ShiftedTime(offset: .seconds(300 * 86400)))))
    }

    @Test func `a certificate that is not valid yet is replaced`() async throws {
        let node = try await TestMachine(1)
        let layout = node.layout
        let script = #"""
            cd "$0" && : > index && openssl x509 -x509toreq -in "$1" -key "$1" -out request &&
            printf '[ca]\ndefault_ca=c\n[c]\ndatabase=index\nnew_certs_dir=.\nserial=serial\nrand_serial=yes\npolicy=p\n[p]\nO=supplied\n' > conf &&
            openssl ca -config conf -batch -notext -md sha256 -in request -cert "$2" -keyfile "$3" -startdate 20900101000000Z -enddate 20910101000000Z
            """#
        let future = try await node.host.tools.run([
            "sh", "-c", script, layout.root.string, layout.etcdCertificateAndKeyFile.string,
            layout.caCertificate.string,
            layout.caKey.string,
        ])
        try OwnedFile.write(layout.etcdCertificateAndKeyFile, future, for: .owner)
        #expect(try await !isAccepted(node))
        #expect(try node.certificates().isRenewalDue())
        try await node.certificates().renew()
        #expect(try await isAccepted(node))
        #expect(try !node.certificates().isRenewalDue())
    }

    @Test func `a witness gives up the CA key, and a database node renews its certificate`() async throws {
        let pg1 = try await TestMachine(1)
        try pg1.startEtcd()
        let admin = try EtcdAdmin(pg1.host, pg1.record)
        var survey = try await admin.promoteLearner(at: pg1.record.address)
        let witness = try await TestMachine(3, beside: pg1, role: .witness)
        let keys = MaintenanceKeys(admin: admin, etcdURL: pg1.url)
        var (renewal, signer) = (WitnessCertificateRenewal(witness.certificates()), WitnessCertificateSigner(pg1.host))

        for _ in 0..<2 { #expect(try await renewal.performNextStep(using: keys) == false) }
        #expect(try await signer.signRequests(keys, survey).isEmpty, "the witness is not an etcd member")
        #expect(FileReading.exists(witness.layout.caKey), "no database node has signed yet")
        survey.members.append(EtcdClusterStatus.Member(["name": "pg3", "peerURLs": ["https://127.0.0.3:2380"]]))
        let request = try #require(try await keys.valuesByNode(.request)["pg3"])
        #expect(try await signer.signRequests(keys, survey) == ["pg3"])
        #expect(try await renewal.performNextStep(using: keys) == true)
        #expect(!FileReading.exists(witness.layout.caKey))

        let late = witness.certificates(clockOffset: 300)
        (renewal, signer) = (
            WitnessCertificateRenewal(late), WitnessCertificateSigner(pg1.certificates(clockOffset: 300).host)
        )
        #expect(try await renewal.performNextStep(using: keys) == false)
        #expect(try await signer.signRequests(keys, survey) == ["pg3"])
        #expect(try await renewal.performNextStep(using: keys) == true)
        #expect(try !late.isRenewalDue())
        #expect(try await isAccepted(witness))

        // The witness's signature does not authorize a certificate for another member.
        try await keys.put(.request, forNode: "pg1", value: request)
        #expect(await complaint { _ = try await signer.signRequests(keys, survey) }.contains("rejected"))
        #expect(try await keys.valuesByNode(.certificate).isEmpty)
        withExtendedLifetime(pg1) {}
    }
}
