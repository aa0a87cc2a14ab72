// The agent's own checks and records, when a disk or another member is slow.

import Glibc
import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import TestSupport
import Testing

@testable import PatroniAPI

@Suite struct MemberMonitoringTests {
    private let time = SystemClock()

    @Test func `TLS files that cannot be read in time are reported as not checked`() async throws {
        // Opening a FIFO blocks like a file on a failed disk.
        let path = "/tmp/patroni-certificate-\(SystemInfo.randomNumber)"
        try #require(mkfifo(path, 0o600) == 0)
        defer {
            close(open(path, O_RDWR | O_CLOEXEC))
            unlink(path)
        }
        let status = StatusHolder(.primary())
        let backend = NotingBackend(status)
        backend.change {
            $0.health.tlsFiles = ServerTLSFiles(
                certificate: path, key: path, certificateAuthority: nil, hasPassphraseCommand: false)
        }
        let health = await LocalChecks(status, backend, time: time).health(.current)
        #expect(health.problems.map(\.code) == [.checkFailed])
    }

    @Test func `failed members are adopted from a member that responds late`() async throws {
        var snapshot = StatusSnapshot.primary()
        snapshot.cluster = threeMembers()
        let status = StatusHolder(snapshot)
        let backend = NotingBackend(status)
        let monitor = ProblemMonitor(
            status, LiveStatusCache(status, backend, time: time), LocalChecks(status, backend, time: time), backend,
            backups: nil, time: time)
        async let _ = monitor.adoptFailedMembers()
        try await eventually("the members are queried") { backend.notes.withLock { !$0.fetchedPaths.isEmpty } }
        await time.sleep(until: time.now + .milliseconds(100))
        backend.change { $0.whyResponses["p2"] = ["recent": [], "failed_members": ["p3"]] }
        try await eventually("p3 is adopted") { await monitor.updateMissingMembers().failedMembers == ["p3"] }
    }
}
