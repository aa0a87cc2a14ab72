// Follows the WAL reception of the other members before and during a planned stop of the primary.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class HandoverMonitor {
    /// The time for the primary to archive a segment, and for a candidate to restore it. Clients can write in the meantime.
    private static let archiveTimeout = Duration.seconds(75)

    private let config: ActiveConfiguration
    private let postgres: PostgresStateCache
    private let peers: any PeerClient
    private let postmaster: any PostmasterControl
    private let archiver: any WALArchiving
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, postgres: PostgresStateCache, peers: any PeerClient,
        postmaster: any PostmasterControl, archiver: any WALArchiving, time: any TimeSource
    ) {
        self.config = config
        self.postgres = postgres
        self.peers = peers
        self.postmaster = postmaster
        self.archiver = archiver
        self.time = time
    }

    private var now: Moment { time.now }

    /// Waits until a candidate has received the WAL up to `target`, while the primary keeps accepting writes. Returns
    /// the reason for giving up if no candidate receives and replays WAL for `retry_timeout`. Returns nil early if the
    /// task is cancelled or the switchover is no longer requested.
    ///
    /// A candidate that reads the archive gets `target` through it. That shows that it can get the last segment too.
    func waitForCandidate(in cluster: Cluster, toReach target: LSN, while isRequested: () -> Bool) async
        -> CancelledSwitchover?
    {
        var candidates = HandoverCandidates(leader: config.memberName, cluster: cluster, settings: config.settings)
        candidates.requiresReplay = true
        if !candidates.archiveReaders.isEmpty {
            await archiver.switchWALSegment(by: now + config.settings.retryTimeout)
        }
        while isRequested(), !Task.isCancelled {
            if postgres.status == .stopped { return .init(reason: "PostgreSQL has stopped on the leader", at: now) }
            let statuses = await peers.status(of: candidates.members, by: now + .seconds(2))
            if candidates.first(among: statuses, where: { $0 >= target }) != nil { break }
            candidates.record(statuses, at: now)
            if candidates.areStalled(candidates.streamingMembers, for: config.settings.retryTimeout, at: now),
                candidates.areStalled(candidates.archiveReaders, for: Self.archiveTimeout, at: now)
            {
                return .init(
                    reason: candidates.shortfall(upTo: target), mightLoseCommits: !candidates.areAllBlocked, at: now)
            }
            await time.sleep(until: now + .milliseconds(50))
        }
        return nil
    }

    /// Until the returned task is cancelled, terminates the WAL senders of members that receive no WAL and are not needed
    /// for the handover. Such a sender could otherwise delay the shutdown checkpoint for `wal_sender_timeout`.
    func startTerminatingStalledSenders(in cluster: Cluster, isolation: isolated any Actor = #isolation)
        -> Task<Void, Never>
    {
        Task {
            _ = isolation
            var candidates = HandoverCandidates(leader: config.memberName, cluster: cluster, settings: config.settings)
            while true {
                await time.sleep(until: now + StopSupervision.resignalInterval)
                if Task.isCancelled { return }
                candidates.record(await peers.status(of: candidates.replicas, by: now + .seconds(2)), at: now)
                // The shutdown does not wait for a sender before the sessions have exited.
                guard await postmaster.isFenced() else { continue }
                if Task.isCancelled { return }
                await postmaster.terminateWALSenders(
                    of: candidates.expendableReplicas(stalledFor: StopSupervision.stallTimeout, at: now))
            }
        }
    }
}
