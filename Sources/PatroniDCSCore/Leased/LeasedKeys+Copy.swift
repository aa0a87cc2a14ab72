// Validates the key cache. The response to each session renewal includes the revision of the responding server, so most
// checks need no extra request. A quorum read is used where correctness depends on it.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// A server's revision, from the response to a request that was sent at `moment`.
struct Sighting: Sendable, Hashable {
    var revision: Int64
    var moment: Moment
    /// The revision of the cache at `moment`.
    var known: Int64
}

/// Records that the cache includes the result of a quorum read.
struct Proof: Sendable, Hashable {
    var moment: Moment
    /// The term of the DCS servers at `moment`.
    var term: Int
}

extension LeasedKeys {
    /// How long to wait for an expected watch event before querying a server.
    private static var hop: Duration { .milliseconds(5) }

    /// Whether this member is the leader according to the cache, that is, the leader key is attached to its session.
    private var leads: Bool { session.id != nil && view.keys[ClusterKey.leader]?.session == session.id }

    /// Whether another member is the leader according to the cache. This member then has no lease to lose and no leader
    /// lock to acquire, so its requests are not urgent.
    var isPatient: Bool {
        guard let leader = view.keys[ClusterKey.leader] else { return false }
        return leader.session != session.id && leader.version != wonLeader
    }

    /// Renews the session of a non-leader before a read if renewal is due, because the response confirms the cache. The
    /// leader renews immediately after reading.
    func confirmWithSession(by deadline: Moment) async {
        guard view.confirmedAt != nil, session.id != nil, !leads else { return }
        // Use at most half of the remaining time, because a server might be able to serve reads but not renewals.
        _ = try? await session(by: time.now + (deadline - time.now) / 2)
    }

    /// Compares the cache with the revision from the last renewal. If other clusters write to the same DCS, a small
    /// request verifies that their writes do not affect this cluster.
    func checkCopy(by deadline: Moment) async throws(StoreFailure) {
        guard let seen = sighting.take(), isStreaming, view.confirmedAt != nil else { return }
        // Either the server is lagging or the DCS cluster was rebuilt. The next read determines which.
        if seen.revision < seen.known { return view.doubt() }
        if await isProven() {
            if (view.revision ?? 0) < seen.revision { await time.sleep(until: time.now + Self.hop) }
            if (view.revision ?? 0) >= seen.revision { return view.confirm(seen.moment) }
        }
        _ = try await newestKeys(by: deadline)
    }

    /// Returns whether the last quorum confirmation is still valid. A server whose disk hangs confirms the cache but
    /// never reports a change. Non-leaders therefore perform a quorum read periodically, and whenever the DCS leader
    /// changes.
    private func isProven() async -> Bool {
        guard let proof, time.now - proof.moment < session.timings.ttl * 10 else { return false }
        return await server.term == proof.term
    }

    /// Returns the keys according to a quorum. Usually a small request is enough to show that the cache is complete.
    func newestKeys(by deadline: Moment) async throws(StoreFailure) -> [String: StoredKey] {
        // The watch event might still be in transit.
        if let seen = sighting.take(), (view.revision ?? 0) < seen.revision {
            await time.sleep(until: time.now + Self.hop)
        }
        if server.provesCopies, isStreaming, view.confirmedAt != nil, let keys = try await unchangedKeys(by: deadline) {
            return keys
        }
        return try await readFromServer(isNewest: true, by: deadline)
    }

    /// Returns the cached keys if a quorum confirms that they are unchanged, or nil if they might have changed. If no
    /// key was written and the number of keys is the same, no key was deleted either.
    private func unchangedKeys(by deadline: Moment) async throws(StoreFailure) -> [String: StoredKey]? {
        let term = await server.term
        // After a change of term, the same revision can contain different keys.
        guard term == proof?.term else { return nil }
        let (keys, base) = (view.keys, view.revision ?? 0)
        let (sent, number) = (time.now, streamNumber)
        let glance: KeyGlance
        do throws(StoreFailure) {
            glance = try await server.glance(after: base, isUrgent: !isPatient, by: deadline)
        } catch {
            view.doubt()
            throw error
        }
        await followServer()
        guard !glance.hasNews, glance.count == keys.count, glance.revision >= base, await server.term == term else {
            return nil
        }
        proof = Proof(moment: sent, term: term)
        if number == streamNumber {
            view.advance(to: glance.revision)
            view.confirm(sent)
        }
        return keys
    }
}
