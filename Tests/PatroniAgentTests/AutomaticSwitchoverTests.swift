// When a leader that cannot serve the virtual IP or has a full volume requests a switchover.

import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniAgent

@Suite struct AutomaticSwitchoverTests {
    /// Returns the seconds at which a switchover is requested.
    private func requests(retryInterval: Duration? = .seconds(60), isNeeded: (Int) -> Bool) -> [Int] {
        var schedule = AutomaticSwitchover.Schedule(retryInterval: retryInterval)
        return (0..<100).filter { second in
            let now = Moment(nanoseconds: 0) + .seconds(second)
            schedule.record(isNeeded: isNeeded(second), at: now)
            guard schedule.isDue(at: now) else { return false }
            schedule.recordRequest(at: now)
            return true
        }
    }

    @Test func `unarchived WAL prevents the switchover of a full leader`() throws {
        let data = FilePath("/tmp/patroni-switchover.\(UInt64.random(in: 0...UInt64.max))")
        defer { try? FileTree.remove(data) }
        for name in ["base", "pg_tblspc", "pg_wal/archive_status"] { try FileTree.create(data.appending(name)) }
        #expect(!AutomaticSwitchover.hasDataThatNoReplicaKeeps(in: data))
        try AtomicFile.write(data.appending("pg_wal/archive_status/000000010000000000000003.ready"), "")
        #expect(AutomaticSwitchover.hasDataThatNoReplicaKeeps(in: data))
    }

    @Test func `a short outage causes no switchover`() {
        #expect(requests { $0 % 10 != 0 }.isEmpty)
    }

    @Test func `a full volume causes only one request`() {
        #expect(requests(retryInterval: nil) { _ in true } == [10])
    }

    @Test func `a cancelled switchover is repeated after a minute, even if the candidate was briefly missing`() {
        #expect(requests { _ in true } == [10, 70])
        #expect(requests { $0 != 12 } == [10, 70])
    }
}
