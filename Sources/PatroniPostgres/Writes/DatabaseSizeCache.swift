// Measures the total size of the server's databases, which determines the cost of a base backup.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// Caches the total size of all databases, because PostgreSQL has to stat every file to compute it.
actor DatabaseSizeCache {
    private static let lifetime: Duration = .seconds(600)
    /// How long a REST API request waits for a new measurement of the size.
    private static let restRequestWaitTimeout: Duration = .milliseconds(500)
    /// The timeout for measuring the size in the background. On a server with millions of files, the measurement takes
    /// longer than a REST API request waits, so the result is cached for the next request.
    private static let backgroundTimeout: Duration = .seconds(60)

    private let time: any TimeSource
    private var size: ByteCount?
    private var nextRefresh: Moment?

    init(time: any TimeSource) {
        self.time = time
    }

    /// Unless `refreshes` is true, the size is measured only once.
    func currentSize(_ settings: PostgresSettings, refreshes: Bool = true) async -> ByteCount? {
        if let nextRefresh, time.now < nextRefresh || !refreshes && size != nil { return size }
        nextRefresh = time.now + Self.lifetime
        if await !measure(settings, within: Self.restRequestWaitTimeout) {
            Task { await self.measure(settings, within: Self.backgroundTimeout) }
        }
        return size
    }

    @discardableResult
    private func measure(_ settings: PostgresSettings, within limit: Duration) async -> Bool {
        let deadline = time.now + limit
        do throws(SQLError) {
            let local = settings.localConnection(.restAPI)
            let row = try await SQLConnection.queryOnce(local, Self.sizeQuery, by: deadline, time: time).first
            size = row?.int("size").map(ByteCount.init(_:)) ?? size
            return true
        } catch { return false }
    }

    static let sizeQuery =
        "SELECT pg_catalog.sum(pg_catalog.pg_database_size(oid)) AS size FROM pg_catalog.pg_database"
}
