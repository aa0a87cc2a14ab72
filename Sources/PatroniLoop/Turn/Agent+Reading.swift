// How fresh a turn's view of the store has to be: a quiet turn takes the watched copy, a turn that may change the leader asks the
// store's servers.

import PatroniClusterModel
import PatroniHA
import PatroniPorts
import PatroniSupport

extension Agent {
    func readStore(by deadline: Moment) async throws(StoreFailure) -> Cluster {
        let (known, asked) = (knownDCSState, now)
        var view = try await readView(by: deadline)
        if known.isAhead(of: view) {
            view = try await parts.store.readNewest(by: deadline)
            if known.isAhead(of: view) { recordRollback(to: view, asked: asked) }
        }
        storeSight.rollbacks.observe(view, me: me, at: now, ttl: settings.ttl)
        return view
    }

    private func readView(by deadline: Moment) async throws(StoreFailure) -> Cluster {
        // After a silence of the store, in a race and during a promotion the watched copy is not enough.
        if cluster != nil, lease.race == nil, job?.job != .promote {
            let copy = try await parts.store.readCluster(by: deadline)
            if isQuiet(copy) { return copy }
        }
        return try await parts.store.readNewest(by: deadline)
    }

    /// The same member leads as in the last turn, this member's lease agrees, no failover is requested, and the leader is heard.
    private func isQuiet(_ copy: Cluster) -> Bool {
        // The store's server behind the copy may be the last to hear that the leader is gone.
        guard serverSight.receiver.silentSince == nil, contact.silence.missed(at: now) == nil else { return false }
        guard let leader = copy.leaderName, leader == cluster?.leader?.name else { return false }
        guard copy.failover == nil, copy.initialize.identifier != nil else { return false }
        return lease.isValid(at: now) == (leader == me)
    }
}
