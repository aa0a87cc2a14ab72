// An orderly stop of all agents leaves no leader lock and no address behind.

import Glibc
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Edges: stopping the whole cluster", .serialized, .edge) struct EdgeClusterStop {
        enum Order: CaseIterable {
            case replicasFirst, allAtOnce
            /// The replica's shutdown is still in progress when the leader exits.
            case slowReplica
        }

        @Test(arguments: [StoreKind.kubernetes] + StoreKind.shared + [.embedded])
        func `the replica is stopped first`(_ store: StoreKind) async throws {
            try await stopAndRemove(store, .replicasFirst)
        }

        @Test(arguments: [Order.allAtOnce, .slowReplica], [false, true])
        func `the stops overlap`(_ order: Order, isSynchronous: Bool) async throws {
            try await stopAndRemove(.kubernetes, order, isSynchronous: isSynchronous)
        }

        private func stopAndRemove(_ store: StoreKind, _ order: Order, isSynchronous: Bool = false) async throws {
            var options = InKubernetes.Lock.endpoints.options
            options.dynamic = ["ttl: 120", "loop_wait: 2", "retry_timeout: 10", "synchronous_mode: \(isSynchronous)"]
            let ours = try await Lab.shared.value.ours
            let cluster = try await TestCluster.start(store, members: [ours, ours], options: options)
            try await cluster.run { cluster in
                let (leader, replica) = (cluster.members[0], cluster.members[1])
                switch order {
                case .replicasFirst:
                    try await replica.stop()
                    try await leader.stop()
                case .allAtOnce:
                    for member in [replica, leader] { member.agent?.send(SIGTERM) }
                case .slowReplica:
                    let session = try await blockShutdown(of: replica)
                    defer { kill(session, SIGCONT) }
                    replica.agent?.send(SIGTERM)
                    try await eventually("the replica has stopped streaming") {
                        try await leader.sql("SELECT count(*) FROM pg_stat_replication") == "0"
                    }
                    try await leader.stop()
                }
                for member in cluster.members { try await member.agent?.waitForEnd(within: .seconds(60)) }
                #expect(try await cluster.endpointAddress() == nil)
                let removal = try await leader.control(
                    "remove \(cluster.scope)", input: "\(cluster.scope)\nYes I am aware\n")
                #expect(removal.succeeded, "\(removal)")
            }
            try await Janitor.release(cluster.folder)
            await cluster.api?.stop()
        }

        /// Returns the PID of a suspended client session.
        private func blockShutdown(of member: TestMember) async throws -> Int32 {
            Task { try await member.sql("SELECT pg_sleep(100)") }
            let session = try await eventually("the session") {
                Int32(try await member.sql("SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"))
            }
            kill(session, SIGSTOP)
            return session
        }
    }
}
