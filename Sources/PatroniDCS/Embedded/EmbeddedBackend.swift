// The embedded DCS: one SQLite file shared by the members on one host.

import Glibc
import Logging
import PatroniClusterModel
import PatroniDCSCore
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// The embedded DCS backend, which stores keys and sessions in an SQLite file. All blocking work runs on this actor's
/// dedicated thread.
actor EmbeddedBackend: KeyBackend {
    nonisolated let dcsType = "embedded"
    nonisolated let capabilities: DCSCapabilities = .transactions
    nonisolated let changes: AsyncStream<DCSChange>
    nonisolated let time: any TimeSource
    private nonisolated let executor = ThreadExecutor()
    nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

    let path: FilePath
    let clusterPath: ClusterPath
    let sessionOwnerID: String
    let isControlClient: Bool
    let logger: Logger
    let changeContinuation: AsyncStream<DCSChange>.Continuation
    var session = KeySession<Int64>(DCSTimings())
    var connection: EmbeddedFile?
    /// The kernel's ID for the current boot of this host. Sessions from an earlier boot count as expired, because their
    /// expiry times use that boot's clock.
    let bootID: String
    /// The keys as of the last check for changes.
    var previousKeys: [String: StoredKey]?
    var lastDataVersion: Int64 = -1
    var nextSessionExpiry: Moment?
    var pollingTask: Task<Void, Never>?

    init(
        path: FilePath, clusterPath: ClusterPath, sessionOwnerID: String, isControlClient: Bool, time: any TimeSource,
        logger: Logger
    ) {
        self.path = path
        self.clusterPath = clusterPath
        // Make the session owner ID unique to this process, so that this process never uses another process's session.
        self.sessionOwnerID = "\(sessionOwnerID)/\(getpid())/\(time.now.nanoseconds)"
        self.isControlClient = isControlClient
        self.time = time
        self.logger = logger
        bootID = (try? FileReading.text("/proc/sys/kernel/random/boot_id")) ?? "unknown"
        // If the buffer overflows, the oldest change events are dropped. This is harmless, because any later event
        // makes the agent read all keys.
        (changes, changeContinuation) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(256))
    }

    deinit { changeContinuation.finish() }

    // MARK: Reading and writing

    /// Reads the file on every call, so the result is always current.
    nonisolated func readAll(
        isNewest: Bool, by deadline: Moment
    ) async throws(DCSError) -> [String: StoredKey] {
        try await runWithDeadline(deadline) { me throws(DCSError) in try me.readAllBlocking(by: deadline) }
    }

    nonisolated func ensureSession(by deadline: Moment) async throws(DCSError) -> String {
        try await runTransaction(deadline) { me, db throws(SQLiteError) in
            String(try me.ensureSession(db, isForced: false))
        }
    }

    nonisolated func put(
        _ key: String, _ value: String, underSession: Bool, if condition: WriteCondition, by deadline: Moment
    ) async -> WriteOutcome {
        await performWrite(deadline) { me, db throws(SQLiteError) in
            guard try me.conditionHolds(condition, forKey: key, in: db) else { return .conflict }
            let session = underSession ? try me.ensureSession(db, isForced: false) : nil
            return .written(try me.writeKey(key, value: value, session: session, in: db))
        }
    }

    nonisolated func delete(_ key: String, by deadline: Moment) async -> WriteOutcome {
        await performWrite(deadline) { me, db throws(SQLiteError) in
            try me.removeKey(key, from: db)
            return .written(nil)
        }
    }

    nonisolated func claimInitializeKey(by deadline: Moment) async -> WriteOutcome {
        await put(ClusterKey.initialize, "", underSession: false, if: .keyAbsent, by: deadline)
    }

    nonisolated func deleteAll(by deadline: Moment) async -> WriteOutcome {
        await performWrite(deadline) { me, db throws(SQLiteError) in
            try db.execute(
                "DELETE FROM keys WHERE path >= ? AND path < ?", .text(me.clusterPath.prefix),
                .text(me.clusterPath.rangeEnd))
            return .written(nil)
        }
    }

    // MARK: Leader key

    nonisolated func acquireLeader(_ name: String, by deadline: Moment) async -> LeaderLockResponse {
        await claimLeaderKey(name, .acquisitionIfFree, by: deadline)
    }

    nonisolated func renewLeader(_ name: String, by deadline: Moment) async -> LeaderLockResponse {
        await claimLeaderKey(name, .renewal, by: deadline)
    }

    /// Acquires or renews the leader lock. If the lock is free, an acquisition takes it, but a renewal fails.
    private nonisolated func claimLeaderKey(
        _ name: String, _ claim: LeaderLockRequestKind, by deadline: Moment
    ) async -> LeaderLockResponse {
        await performLeaderLockRequest(deadline) { me, db throws(SQLiteError) in
            let holder = try me.readKey(ClusterKey.leader, db)
            if let holder, holder.value != name, !holder.value.isEmpty { return .lostTo(MemberName(holder.value)) }
            if claim == .renewal, holder?.value.isEmpty != false { return .lostTo(nil) }
            let session = try me.ensureSession(db, isForced: true)
            if holder?.session != String(session) {
                _ = try me.writeKey(ClusterKey.leader, value: name, session: session, in: db)
            }
            return .held(for: me.session.grantedTTL)
        }
    }

    nonisolated func takeOver(
        _ name: String, from _: String?, writing key: String, _ value: String, ifVersion version: KeyVersion,
        by deadline: Moment
    ) async -> LeaderLockResponse {
        await performLeaderLockRequest(deadline) { me, db throws(SQLiteError) in
            guard try me.conditionHolds(.versionEquals(version), forKey: key, in: db) else { return .lostTo(nil) }
            let session = try me.ensureSession(db, isForced: true)
            _ = try me.writeKey(ClusterKey.leader, value: name, session: session, in: db)
            _ = try me.writeKey(key, value: value, session: nil, in: db)
            return .held(for: me.session.grantedTTL)
        }
    }

    nonisolated func releaseLeader(
        _ name: String, writing keys: [(key: String, value: String)], by deadline: Moment
    ) async -> WriteOutcome {
        await performWrite(deadline) { me, db throws(SQLiteError) in
            guard let holder = try me.readKey(ClusterKey.leader, db) else { return .written(nil) }
            guard holder.value == name else { return .conflict }
            for (key, value) in keys { _ = try me.writeKey(key, value: value, session: nil, in: db) }
            try me.removeKey(ClusterKey.leader, from: db)
            return .written(nil)
        }
    }

    // MARK: Lifecycle

    func applyTimings(_ timings: DCSTimings) { session.applyTimings(timings, keepsSession: true) }

    func close() {
        pollingTask?.cancel()
        pollingTask = nil
        connection = nil
        changeContinuation.finish()
    }

    // MARK: Running on the dedicated thread with a deadline

    /// Runs `work` on the dedicated thread. The call returns by the deadline even if the disk hangs.
    private nonisolated func runWithDeadline<Value: Sendable>(
        _ deadline: Moment, _ work: @escaping @Sendable (isolated EmbeddedBackend) throws(DCSError) -> Value
    ) async throws(DCSError) -> Value {
        let result = await withDeadline(deadline, time: time) { await self.runUnlessPastDeadline(deadline, work) }
        guard let result else {
            throw DCSError(.unreachable, "embedded DCS \"\(path)\": request timed out, the disk might be unresponsive")
        }
        return try result.get()
    }

    private func runUnlessPastDeadline<Value>(
        _ deadline: Moment, _ work: (isolated EmbeddedBackend) throws(DCSError) -> Value
    ) -> Result<Value, DCSError> {
        // Skip the work if its deadline passed while it was queued, because the caller has already received a timeout
        // error.
        guard time.now < deadline else {
            return .failure(
                DCSError(.unavailable, "embedded DCS \"\(path)\": request timed out while waiting for earlier requests")
            )
        }
        do throws(DCSError) { return .success(try work(self)) } catch { return .failure(error) }
    }

    private typealias TransactionBody<Value> =
        @Sendable (isolated EmbeddedBackend, SQLiteConnection) throws(SQLiteError) -> Value

    /// Runs `work` in one transaction on the dedicated thread.
    private nonisolated func runTransaction<Value: Sendable>(
        _ deadline: Moment, _ work: @escaping TransactionBody<Value>
    ) async throws(DCSError) -> Value {
        try await runWithDeadline(deadline) { me throws(DCSError) in
            try me.transaction(deadline) { db throws(SQLiteError) in try work(me, db) }
        }
    }

    private nonisolated func performWrite(_ deadline: Moment, _ work: @escaping TransactionBody<WriteOutcome>) async
        -> WriteOutcome
    {
        do throws(DCSError) { return try await runTransaction(deadline, work) } catch { return .unknown(error) }
    }

    private nonisolated func performLeaderLockRequest(
        _ deadline: Moment, _ work: @escaping TransactionBody<LeaderLockResponse>
    ) async -> LeaderLockResponse {
        do throws(DCSError) { return try await runTransaction(deadline, work) } catch { return .unknown(error) }
    }
}
