// The root of all tests with whole clusters. They run one after the other, as machines with two cores are too slow for more.

import Testing

@Suite("Integration", .serialized, .timeLimit(.minutes(20))) enum IntegrationTests {}

/// A cluster that scenarios share. Each receives it healthy, and fails if the cluster does not become healthy again.
actor SharedCluster {
    static let etcd = SharedCluster(.etcd3)
    static let embedded = SharedCluster(.embedded)

    nonisolated let store: StoreKind
    private var idle: TestCluster?

    private init(_ store: StoreKind) { self.store = store }

    private func take() async throws -> TestCluster {
        defer { idle = nil }
        if let idle { return idle }
        return try await TestCluster.start(store)
    }

    private func keep(_ cluster: TestCluster) { idle = cluster }

    nonisolated func run(_ body: (TestCluster) async throws -> Void) async throws {
        let cluster = try await take()
        try await cluster.runOrRelease { _ in
            try await cluster.becomeHealthy()
            try await body(cluster)
            try await cluster.becomeHealthy()
        }
        await keep(cluster)
    }
}
