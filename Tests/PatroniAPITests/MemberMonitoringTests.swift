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

    @Test(arguments: [1, 20])
    func `failed members are adopted from a member that responds late`(sleepsBeforeDCSRead: Int) async {
        var snapshot = StatusSnapshot.primary()
        snapshot.cluster = nil
        let status = StatusHolder(snapshot)
        let backend = NotingBackend(status)
        snapshot.cluster = threeMembers()
        let time = SleepCountingTime { [snapshot] sleeps in
            if sleeps == sleepsBeforeDCSRead { status.publish(snapshot) }
            if sleeps == sleepsBeforeDCSRead + 2 {
                backend.change { $0.whyResponses["p2"] = ["recent": [], "failed_members": ["p3"]] }
            }
        }
        let monitor = ProblemMonitor(
            status, LiveStatusCache(status, backend, time: time), LocalChecks(status, backend, time: time), backend,
            backups: nil, time: time)
        await monitor.adoptFailedMembers()
        #expect(await monitor.updateMissingMembers().failedMembers == ["p3"])
    }
}

/// Calls `onSleep` with the number of sleeps so far, instead of sleeping.
private final class SleepCountingTime: TimeSource {
    private let clock = SystemClock()
    private let sleeps = Atomic(0)
    private let onSleep: @Sendable (Int) -> Void

    init(onSleep: @escaping @Sendable (Int) -> Void) { self.onSleep = onSleep }

    var now: Moment { clock.now }
    var wallTime: WallTime { clock.wallTime }

    func sleep(until deadline: Moment) async { onSleep(sleeps.add(1, ordering: .relaxed).newValue) }
}
