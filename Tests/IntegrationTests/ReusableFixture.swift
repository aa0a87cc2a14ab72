// Passes a fixture that is slow to create from one test to the next.

actor ReusableFixture<Fixture: Sendable> {
    private let make: @Sendable () async throws -> Fixture
    private var idle: Fixture?

    init(make: @escaping @Sendable () async throws -> Fixture) { self.make = make }

    /// Lends the fixture to `body`. If `body` throws, it must release the fixture, and the next test receives a new one.
    nonisolated func use(_ body: (Fixture) async throws -> Void) async throws {
        let fixture = try await take()
        try await body(fixture)
        await keep(fixture)
    }

    private func take() async throws -> Fixture {
        if let fixture = idle.take() { return fixture }
        return try await make()
    }

    private func keep(_ fixture: Fixture) { idle = fixture }
}
