// Is the watched copy still right? The answer to the session's renewal, which is sent anyway, has the revision of the server
// that gave it. Where it matters, the majority is asked.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// A server's revision, from the answer to a request that was sent at `moment`.
struct Sighting: Sendable, Hashable {
    var revision: Int64
    var moment: Moment
    /// The copy's revision at that moment.
    var known: Int64
}

/// The majority was asked, and the copy holds its answer.
struct Proof: Sendable, Hashable {
    var moment: Moment
    /// The servers' term at that moment.
    var term: Int
}

extension LeasedKeys {
    /// How long to wait for an event that is due before a server is asked.
    private static var hop: Duration { .milliseconds(5) }

    /// This member leads, as far as the copy shows: the leader key hangs on its session.
    private var leads: Bool { session.id != nil && view.keys[ClusterKey.leader]?.session == session.id }

    /// Another member leads, as far as the copy shows: there is no lease to lose and no leader key to win.
    var isPatient: Bool {
        guard let leader = view.keys[ClusterKey.leader] else { return false }
        return leader.session != session.id && leader.version != wonLeader
    }

    /// A member that doesn't lead renews its session before it reads, if that is due: the answer confirms the copy. A leader
    /// renews right after reading.
    func confirmWithSession(by deadline: Moment) async {
        guard view.confirmedAt != nil, session.id != nil, !leads else { return }
        // Takes at most half of the time: a server may be able to read and not to renew.
        _ = try? await session(by: time.now + (deadline - time.now) / 2)
    }

    /// Compares the copy with the revision that the last renewal showed. Other clusters may write to the same store: then a
    /// small request shows that none of it concerns this one.
    func checkCopy(by deadline: Moment) async throws(StoreFailure) {
        guard let seen = sighting.take(), isStreaming, view.confirmedAt != nil else { return }
        // The server is behind, or the cluster was rebuilt: a read shows which.
        if seen.revision < seen.known { return view.doubt() }
        if await isProven() {
            if (view.revision ?? 0) < seen.revision { await time.sleep(until: time.now + Self.hop) }
            if (view.revision ?? 0) >= seen.revision { return view.confirm(seen.moment) }
        }
        _ = try await newestKeys(by: deadline)
    }

    /// The server that confirms the copy may have a hung disk, and then it never reports a change. So members that don't lead
    /// ask the majority now and then, and when the servers have another leader.
    private func isProven() async -> Bool {
        guard let proof, time.now - proof.moment < session.timings.ttl * 10 else { return false }
        return await server.term == proof.term
    }

    /// The keys as the majority has them. Mostly a small request shows that the copy lacks nothing.
    func newestKeys(by deadline: Moment) async throws(StoreFailure) -> [String: StoredKey] {
        // The event may still be on its way.
        if let seen = sighting.take(), (view.revision ?? 0) < seen.revision {
            await time.sleep(until: time.now + Self.hop)
        }
        if server.provesCopies, isStreaming, view.confirmedAt != nil, let keys = try await unchangedKeys(by: deadline) {
            return keys
        }
        return try await readFromServer(isNewest: true, by: deadline)
    }

    /// Asks the majority only whether there is anything new. If no key was written and their number is the same, none was
    /// deleted either. Nil: something may have changed.
    private func unchangedKeys(by deadline: Moment) async throws(StoreFailure) -> [String: StoredKey]? {
        let term = await server.term
        // After a change of the term the same revisions may hold other keys.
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
