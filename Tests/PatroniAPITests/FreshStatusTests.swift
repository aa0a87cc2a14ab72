// How often PostgreSQL is asked for the REST API, and what is answered while it says nothing.

import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import Testing

@Suite("REST API: fresh status") struct FreshStatusTests {
    private func position(_ rig: APIRig, headers: [(name: String, value: String)] = []) async throws -> Int64? {
        let answer = try await rig.send(.get, "/patroni", headers: headers)
        return try JSON.parse(answer.body)["xlog"]?["location"]?.int
    }

    private func write(_ position: UInt64, _ rig: APIRig) {
        rig.backend.change {
            $0.server = .running(
                RunningServer(
                    recovery: .primary(position: LSN(position)), timeline: Timeline(1), version: 150018))
        }
    }

    @Test func `however many ask, PostgreSQL is asked a few times a second`() async throws {
        try await withAPI { rig in
            let began = SystemClock().now
            try await withThrowingTaskGroup(of: Void.self) { group in
                for path in ["/patroni", "/metrics", "/primary", "/replica", "/readiness"] {
                    group.addTask {
                        for _ in 0..<60 { _ = try await rig.send(.get, path) }
                    }
                }
                try await group.waitForAll()
            }
            let passed = (SystemClock().now - began).inNanoseconds / 100_000_000
            let questions = rig.backend.notes.withLock { $0.questions }
            #expect(questions >= 1)
            #expect(questions <= Int(passed) + 1)
        }
    }

    @Test func `positions are those of now, in the health checks too`() async throws {
        try await withAPI { rig in
            write(1000, rig)
            #expect(try await position(rig) == 1000)
            write(2000, rig)
            await SystemClock().sleep(until: SystemClock().now + .milliseconds(150))
            let check = try JSON.parse(try await rig.send(.get, "/primary").body)
            #expect(check["xlog"]?["location"]?.int == 2000)
            #expect(check["replication"]?.array?.count == 1)
        }
    }

    /// Patroni's own members compare positions before one of them is promoted.
    @Test func `a member gets an answer that is newer than its question`() async throws {
        try await withAPI { rig in
            for round in 1...20 {
                write(UInt64(round), rig)
                let seen = try await position(rig, headers: [("User-Agent", "Patroni/4.1.5 Python/3.11")])
                #expect(seen == Int64(round))
            }
        }
    }

    @Test func `who asks for the leader is not kept waiting by a server that hangs`() async throws {
        try await withAPI { rig in
            rig.backend.change { $0.isServerHung = true }
            let primary = try await rig.ask(.get, "/primary")
            #expect(primary.status == 200)
            #expect(primary.body.hasPrefix(#"{"state": "unknown", "role": "primary""#))
            #expect(try await rig.ask(.get, "/liveness").status == 200)
            #expect(try await rig.ask(.options, "/leader").status == 200)
        }
    }

    @Test func `when clients have taken all connections, what the loop saw counts`() async throws {
        try await withAPI(.replica()) { rig in
            rig.backend.change { $0.hasConnection = false }
            for path in ["/replica", "/health"] {
                let answer = try await rig.ask(.get, path)
                #expect(answer.status == 200)
            }
        }
    }
}
