// The root of all tests with whole clusters. They run one after the other, as machines with two cores are too slow for more.

import Testing

@Suite("Integration", .serialized, .timeLimit(.minutes(20))) enum IntegrationTests {}

/// A cluster that scenarios share. Each receives it healthy, and fails if the cluster does not become healthy again.
struct SharedCluster: Sendable {
    static let etcd = SharedCluster(.etcd3)
    static let embedded = SharedCluster(.embedded)

    let store: StoreKind
    private let fixture: ReusableFixture<TestCluster>

    private init(_ store: StoreKind) {
        self.store = store
        fixture = ReusableFixture { try await TestCluster.start(store) }
    }

    func run(_ body: (TestCluster) async throws -> Void) async throws {
        try await fixture.use { cluster in
            try await cluster.runOrRelease { _ in
                try await body(cluster)
                try await cluster.becomeHealthy()
            }
        }
    }
}
