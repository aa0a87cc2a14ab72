// Validates the key cache. The response to each session renewal includes the revision of the responding server, so most
// checks need no extra request. A quorum read is used where correctness depends on it.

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
    /// The term of the DCS servers, which changes with each of their elections, at the time of the quorum read.
    var term: Int
}

extension SessionKeyBackend {
    /// How long to wait for an expected watch event before querying a server.
    private static var watchEventGracePeriod: Duration { .milliseconds(5) }

    /// Whether this member is the leader according to the cache, that is, the leader key is attached to its session.
    private var isLeader: Bool { session.id != nil && cache.keys[ClusterKey.leader]?.session == session.id }

    /// Whether another member is the leader according to the cache. This member then has no lease to lose and no leader
    /// lock to acquire, so its requests are not urgent.
    var isFollower: Bool {
        guard let leader = cache.keys[ClusterKey.leader] else { return false }
        return leader.session != session.id && leader.version != acquiredLeaderKeyVersion
    }

    /// Before a read, renews the session of a non-leader if renewal is due, because the revision in the response shows
    /// whether the key cache is current. The leader skips this, because it renews immediately after reading.
    func validateCacheBySessionRenewal(by deadline: Moment) async {
        guard cache.confirmedCompleteAt != nil, session.id != nil, !isLeader else { return }
        // Use at most half of the remaining time, because a server might be able to serve reads but not renewals.
        _ = try? await ensureSession(by: time.now + (deadline - time.now) / 2)
    }

    /// Compares the key cache with the DCS revision from the last session renewal. If other clusters write to the same
    /// DCS, the revision advances anyway, and a small request verifies that this cluster's keys are unchanged.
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

    /// Returns whether the key cache was confirmed by a quorum read recently enough. A DCS server whose disk hangs
    /// keeps reporting an old revision, so a stale cache would appear current. Non-leaders therefore perform a quorum
    /// read periodically, and whenever the DCS servers elect a new leader.
    private func hasRecentQuorumConfirmation() async -> Bool {
        guard let quorumConfirmation, time.now - quorumConfirmation.readSentAt < session.timings.ttl * 10 else {
            return false
        }
        return await server.dcsLeaderTerm == quorumConfirmation.term
    }

    /// Returns the keys according to a quorum. Usually a small request is enough to show that the cache is complete.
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

    /// Returns the cached keys if a quorum confirms that they are unchanged, or nil if they might have changed. If no
    /// key was written and the number of keys is the same, no key was deleted either.
    private func cachedKeysIfUnchanged(by deadline: Moment) async throws(DCSError) -> [String: StoredKey]? {
        let term = await server.dcsLeaderTerm
        // After the DCS servers' term has changed, the same revision can contain different keys, so a full read is
        // required.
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
        guard !check.hasNews, check.count == keys.count, check.revision >= base, await server.dcsLeaderTerm == term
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
