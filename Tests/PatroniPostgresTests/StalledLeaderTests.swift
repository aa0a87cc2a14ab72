// A stalled primary without an agent can continue at any time, so a standby must not take over before the lease expires.

import Glibc
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct StalledLeaderTests {
    @Test func `a stalled server counts as running if its agent has exited`() async throws {
        let (primary, standby) = (try TestMember("alpha"), try TestMember("beta"))
        try await withMembers(primary, standby) {
            try await primary.bootstrap()
            let monitor = try await standby.database().server.monitor
            var leader = Member(name: "alpha")
            leader.connectionURL = "postgres://\(primary.endpoint)/postgres"
            leader.apiURL = "http://127.0.0.1:\(TestPorts.next())/patroni"
            #expect(await monitor.isServerRunning(onLeader: leader, silentSince: time.now, by: soon()))

            let postmaster = try await primary.postmaster()
            _ = try postmaster.process.send(SIGSTOP)
            #expect(await !monitor.isReachable(leader, by: soon(1)))
            #expect(await monitor.isServerRunning(onLeader: leader, silentSince: time.now, by: soon(3)))

            // In a paused container, the agent's port accepts connections too. The fencer acts when the container resumes.
            var paused = leader
            paused.apiURL = "http://\(primary.endpoint)/patroni"
            #expect(await !monitor.isServerRunning(onLeader: paused, silentSince: time.now, by: soon(1)))

            _ = try postmaster.process.send(SIGCONT)
            try await primary.stop()
            #expect(await !monitor.isServerRunning(onLeader: leader, silentSince: time.now, by: soon()))
        }
    }
}
