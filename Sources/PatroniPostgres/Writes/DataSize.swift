// How much data the server has: what a new copy of it costs.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// PostgreSQL looks at each file of each database for that, so it is asked seldom.
actor DataSize {
    private static let lifetime: Duration = .seconds(600)
    /// Clients wait this long for an answer that no earlier question has brought.
    private static let patience: Duration = .milliseconds(500)
    /// A server with millions of files needs longer than a client waits; its answer is for the next question.
    private static let limit: Duration = .seconds(60)

    private let time: any TimeSource
    private var size: ByteCount?
    private var due: Moment?

    init(time: any TimeSource) {
        self.time = time
    }

    func newest(_ settings: PostgresSettings) async -> ByteCount? {
        if let due, time.now < due { return size }
        due = time.now + Self.lifetime
        if await !measure(settings, within: Self.patience) {
            Task { await self.measure(settings, within: Self.limit) }
        }
        return size
    }

    @discardableResult
    private func measure(_ settings: PostgresSettings, within limit: Duration) async -> Bool {
        let deadline = time.now + limit
        do throws(SQLError) {
            let local = settings.localConnection(.restAPI)
            let row = try await SQLConnection.ask(local, Self.question, by: deadline, time: time).first
            size = row?.int("size").map(ByteCount.init(_:)) ?? size
            return true
        } catch { return false }
    }

    private static let question =
        "SELECT pg_catalog.sum(pg_catalog.pg_database_size(oid)) AS size FROM pg_catalog.pg_database"
}
