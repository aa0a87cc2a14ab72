// Checks that the key cache is up to date. Most checks need no extra request, because each session renewal returns the
// DCS revision. A quorum read is used if stale data would be unsafe.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// A DCS server's revision, from the response to a session renewal that was sent at `sentAt`.
struct ObservedRevision: Sendable, Hashable {
    var revision: Int64
    var sentAt: Moment
    /// The revision of the key cache when the session renewal was sent.
    var cachedRevision: Int64
}

/// Records when a quorum read last confirmed that the key cache was complete.
struct QuorumConfirmation: Sendable, Hashable {
    var readSentAt: Moment
    /// The election term of the DCS servers at the time of the quorum read.
    var term: Int
}

extension SessionKeyBackend {
    /// How long to wait for an expected watch event before querying a server.
    private static var watchEventGracePeriod: Duration { .milliseconds(5) }

    /// Whether this member is the leader according to the cache, that is, the leader key is attached to its session.
    private var isLeader: Bool { session.id != nil && cache.keys[ClusterKey.leader]?.session == session.id }

    /// Whether the cache shows another member as the leader. If so, this member's DCS requests are not urgent, because
    /// it does not have to renew or acquire the leader lock.
    var isFollower: Bool {
        guard let leader = cache.keys[ClusterKey.leader] else { return false }
        return leader.session != session.id && leader.version != acquiredLeaderKeyVersion
    }

    /// Renews a non-leader's session before a read, if renewal is due. The response contains the DCS revision, which
    /// shows whether the key cache is up to date. The leader skips this step, because it renews its session immediately
    /// after the read.
    func validateCacheBySessionRenewal(by deadline: Moment) async {
        guard cache.confirmedCompleteAt != nil, session.id != nil, !isLeader else { return }
        // Use at most half of the remaining time, because a server might be able to serve reads but not renewals.
        _ = try? await ensureSession(by: time.now + (deadline - time.now) / 2)
    }

    /// Checks that the key cache is up to date by comparing it with the DCS revision from the last session renewal. A
    /// higher DCS revision might be caused by other clusters in the same DCS, so in that case a small request checks
    /// this cluster's keys.
    func validateCache(by deadline: Moment) async throws(DCSError) {
        guard let seen = revisionAtLastRenewal.take(), isWatchOpen, cache.confirmedCompleteAt != nil else { return }
        // The DCS server reported an older revision than the cache had. Either that server is lagging or the DCS
        // cluster was rebuilt, and the next read determines which.
        if seen.revision < seen.cachedRevision { return cache.markUnconfirmed() }
        if await hasRecentQuorumConfirmation() {
            if (cache.revision ?? 0) < seen.revision { await time.sleep(until: time.now + Self.watchEventGracePeriod) }
            if (cache.revision ?? 0) >= seen.revision { return cache.markConfirmedComplete(at: seen.sentAt) }
        }
        _ = try await quorumConfirmedKeys(by: deadline)
    }

    /// Returns whether a quorum read has confirmed the key cache within ten `ttl` periods and since the last DCS leader
    /// election. The revision from a single DCS server is not enough: a server with a hung disk keeps reporting an old
    /// revision, which makes a stale cache appear current.
    private func hasRecentQuorumConfirmation() async -> Bool {
        guard let quorumConfirmation, time.now - quorumConfirmation.readSentAt < session.timings.ttl * 10 else {
            return false
        }
        return await server.dcsLeaderTerm == quorumConfirmation.term
    }

    /// Returns the cluster's keys as confirmed by a DCS quorum. Usually a small request confirms the cache, so that the
    /// keys do not have to be read again.
    func quorumConfirmedKeys(by deadline: Moment) async throws(DCSError) -> [String: StoredKey] {
        // If the cache is behind the last observed revision, wait briefly, because the watch event might still be in
        // transit.
        if let seen = revisionAtLastRenewal.take(), (cache.revision ?? 0) < seen.revision {
            await time.sleep(until: time.now + Self.watchEventGracePeriod)
        }
        if server.supportsCacheValidation, isWatchOpen, cache.confirmedCompleteAt != nil,
            let keys = try await cachedKeysIfUnchanged(by: deadline)
        {
            return keys
        }
        return try await readFromServer(isNewest: true, by: deadline)
    }

    /// Returns the cached keys if a quorum confirms that they are unchanged, or nil if they might have changed. Writes
    /// are detected by revision, and deletions by the number of keys.
    private func cachedKeysIfUnchanged(by deadline: Moment) async throws(DCSError) -> [String: StoredKey]? {
        let term = await server.dcsLeaderTerm
        // Require a full read if the DCS election term has changed, because the same revision number might now refer to
        // different data.
        guard term == quorumConfirmation?.term else { return nil }
        let (keys, base) = (cache.keys, cache.revision ?? 0)
        let (sent, number) = (time.now, watchStreamNumber)
        let check: KeyChangeCheck
        do throws(DCSError) {
            check = try await server.checkForChanges(after: base, isUrgent: !isFollower, by: deadline)
        } catch {
            cache.markUnconfirmed()
            throw error
        }
        await restartWatchIfServerChanged()
        guard !check.hasNewerKeys, check.count == keys.count, check.revision >= base, await server.dcsLeaderTerm == term
        else {
            return nil
        }
        quorumConfirmation = QuorumConfirmation(readSentAt: sent, term: term)
        if number == watchStreamNumber {
            cache.advance(to: check.revision)
            cache.markConfirmedComplete(at: sent)
        }
        return keys
    }
}
