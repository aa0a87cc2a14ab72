// Implements `DCSClient` on any key backend, with Patroni's paths and JSON formats. Redundant writes are
// skipped.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

/// One member's client for the keys of one cluster.
package actor PathBasedDCSClient: DCSClient {
    package nonisolated let dcsType: String
    package nonisolated let capabilities: DCSCapabilities
    package nonisolated let changes: AsyncStream<DCSChange>
    let member: MemberName
    package nonisolated let backend: any KeyBackend
    /// The keys from the last read, updated with this client's writes. They are used to detect redundant writes.
    var cachedKeys: [String: StoredKey] = [:]
    private var clusterParser = IncrementalClusterParser()
    /// The last value written to this member's key, as JSON and as text. It is used to skip unchanged writes without
    /// serializing the value again.
    var lastPublishedMemberValue: (value: JSONObject, text: String)?

    package init(_ backend: any KeyBackend, member: MemberName) {
        self.backend = backend
        self.member = member
        dcsType = backend.dcsType
        capabilities = backend.capabilities
        changes = backend.changes
    }

    package func readCluster(by deadline: Moment) async throws(DCSError) -> Cluster {
        cachedKeys = try await backend.readAll(isNewest: false, by: deadline)
        return cluster
    }

    package func readLatestCluster(by deadline: Moment) async throws(DCSError) -> Cluster {
        cachedKeys = try await backend.readAll(isNewest: true, by: deadline)
        return cluster
    }

    /// The cluster state from the last read, including this client's writes.
    var cluster: Cluster { clusterParser.read(cachedKeys) }

    // MARK: Leader key

    package func acquireLeader(by deadline: Moment) async -> LeaderLockResponse {
        await backend.acquireLeader(member.text, by: deadline)
    }

    package func renewLeader(reporting _: ClusterStatus?, by deadline: Moment) async -> LeaderLockResponse {
        await backend.renewLeader(member.text, by: deadline)
    }

    package func releaseLeader(position: LSN?, by deadline: Moment) async -> WriteOutcome {
        var keys: [(key: String, value: String)] = []
        if let position {
            let status = ClusterStatus(leaderLSN: position).fillingMissingFields(from: cluster.status)
            keys.append((ClusterKey.status, status.json.text()))
            if needsLegacyOptime { keys.append((ClusterKey.leaderOptime, String(position.number))) }
        }
        let outcome = await backend.releaseLeader(member.text, writing: keys, by: deadline)
        if outcome.isWritten {
            cachedKeys[ClusterKey.leader] = nil
            for (key, value) in keys { recordWrite(key, value, outcome) }
        }
        return outcome
    }

    package func takeOver(
        _ sync: SyncState, ifVersion version: KeyVersion, by deadline: Moment
    ) async -> LeaderLockResponse {
        await takeOver(from: nil, ClusterKey.sync, sync.json, version, deadline)
    }

    package func takeOver(
        from leader: MemberName, writing successors: TakeoverList, ifVersion version: KeyVersion, by deadline: Moment
    ) async -> LeaderLockResponse {
        await takeOver(from: leader, ClusterKey.successors, successors.json, version, deadline)
    }

    private func takeOver(
        from holder: MemberName?, _ key: String, _ value: JSONObject, _ version: KeyVersion, _ deadline: Moment
    ) async -> LeaderLockResponse {
        let response = await backend.takeOver(
            member.text, from: holder?.text, writing: key, value.text(), ifVersion: version, by: deadline)
        // Remove both keys from the cache, because their new versions are unknown until the next read.
        (cachedKeys[key], cachedKeys[ClusterKey.leader]) = (nil, nil)
        return response
    }

    // MARK: Compare-and-swap

    package func writeFailover(
        _ request: FailoverRequest?, ifVersion version: KeyVersion?, by deadline: Moment
    ) async -> WriteOutcome {
        await put(
            ClusterKey.failover, (request?.json ?? [:]).text(), if: version.map(WriteCondition.versionEquals), deadline)
    }

    package func writeConfiguration(
        _ values: JSONObject, ifVersion version: KeyVersion?, by deadline: Moment
    ) async -> WriteOutcome {
        await put(ClusterKey.configuration, values.text(), if: version.map(WriteCondition.versionEquals), deadline)
    }

    package func restoreConfiguration(_ values: JSONObject, by deadline: Moment) async -> WriteOutcome {
        let unreadable = cachedKeys[ClusterKey.configuration].flatMap { key in
            StoredConfiguration.isJSONObject(key.value) ? nil : key.version
        }
        return await put(
            ClusterKey.configuration, values.text(), if: unreadable.map(WriteCondition.versionEquals) ?? .keyAbsent,
            deadline)
    }

    package func writeSync(_ state: SyncState, ifVersion version: KeyVersion?, by deadline: Moment) async
        -> WriteOutcome
    {
        await put(
            ClusterKey.sync, state.json.text(), if: version.map(WriteCondition.versionEquals) ?? .keyAbsent, deadline)
    }

    package func writeSuccessors(_ list: TakeoverList, ifVersion version: KeyVersion?, by deadline: Moment) async
        -> WriteOutcome
    {
        let key = ClusterKey.successors
        let isCurrent = version != nil && (cachedKeys[key]?.version ?? version) == version
        let outcome = await put(
            key, list.json.text(), if: version.map(WriteCondition.versionEquals) ?? .keyAbsent, deadline)
        // If etcd has exceeded its space quota, delete the successor list instead of writing it. A full etcd still
        // deletes keys, but older versions reject every transaction. The deletion invalidates the list's version, as a
        // write would.
        //
        // The deletion is unconditional, so it does not prove that no takeover happened, and a conflict is returned.
        // The caller must read the list again and confirm the leader lock, which a takeover would have changed in the
        // same transaction.
        guard isCurrent, case .unknown(let failure) = outcome, failure.isOutOfSpace,
            backend.capabilities.contains(.transactions), await delete(key, deadline).isWritten
        else { return outcome }
        return .conflict
    }

    // MARK: Initialize key

    package func claimInitialize(by deadline: Moment) async -> WriteOutcome {
        await backend.claimInitializeKey(by: deadline)
    }

    package func writeInitialize(_ identifier: SystemIdentifier, by deadline: Moment) async -> WriteOutcome {
        await put(ClusterKey.initialize, identifier.text, if: .always, deadline)
    }

    package func cancelInitialize(by deadline: Moment) async -> WriteOutcome {
        await delete(ClusterKey.initialize, deadline)
    }

    package func deleteCluster(by deadline: Moment) async -> WriteOutcome {
        let outcome = await backend.deleteAll(by: deadline)
        cachedKeys = [:]
        return outcome
    }

    // MARK: Lifecycle

    package func apply(_ timings: DCSTimings) async { await backend.applyTimings(timings) }

    package func close() async { await backend.close() }

    // MARK: Helpers

    package func put(
        _ key: String, _ value: String, if condition: WriteCondition?, _ deadline: Moment
    ) async -> WriteOutcome {
        let outcome = await backend.put(key, value, underSession: false, if: condition ?? .always, by: deadline)
        recordWrite(key, value, outcome)
        return outcome
    }

    func delete(_ key: String, _ deadline: Moment) async -> WriteOutcome {
        let outcome = await backend.delete(key, by: deadline)
        if outcome.isWritten || outcome.isUnknown { cachedKeys[key] = nil }
        return outcome
    }

    /// Updates the cached key after a write. If the outcome is unknown, the key is removed from the cache so that no
    /// later write is wrongly skipped.
    func recordWrite(_ key: String, _ value: String, _ outcome: WriteOutcome, session: String? = nil) {
        switch outcome {
        case .written(let version):
            cachedKeys[key] = StoredKey(
                value: value, version: version ?? cachedKeys[key]?.version ?? KeyVersion(0), session: session)
        case .conflict: break
        case .unknown: cachedKeys[key] = nil
        }
    }
}
