// The facts from which the next step of synchronous replication is computed.

import PatroniClusterModel
import PatroniSupport

extension SynchronousReplication {
    /// The state of the DCS and the primary from which the next synchronous replication step is computed.
    package struct StepInput: Sendable, Hashable {
        package var me: MemberName
        package var site: Site?
        package var settings: ClusterSettings
        package var members: [Member]
        /// The contents of `/sync`.
        package var sync: SyncState
        package var status: SynchronousStatus
        package var now: Moment
        /// The deadline for standbys to reconnect to a primary that has just started (HA-191).
        package var reconnectDeadline: Moment?
        /// The time since each member last accepted a heartbeat, keyed by normalized name.
        package var heartbeatAges: [String: Duration] = [:]
        /// The slots of present and recently absent members (`retain_slots`).
        package var retainedSlots: [String] = []

        package init(
            me: MemberName, site: Site? = nil, settings: ClusterSettings, members: [Member], sync: SyncState,
            status: SynchronousStatus,
            now: Moment = Moment(nanoseconds: 0), reconnectDeadline: Moment? = nil
        ) {
            self.me = me
            self.site = site
            self.settings = settings
            self.members = members
            self.sync = sync
            self.status = status
            self.now = now
            self.reconnectDeadline = reconnectDeadline
        }

        var sitePolicy: CrossSitePolicy { CrossSitePolicy(settings.crossSiteMode, primarySite: site) }

        func isOnPrimaryNode(_ member: Member) -> Bool { member.sharesNode(with: members.first { $0.name == me }) }

        /// Returns whether a listed standby has WAL to flush although its agent and its server respond, as on a saturated
        /// volume. `wal_sender_timeout` limits that wait, as it does under Patroni.
        func isFlushingSlowly(_ member: Member) -> Bool {
            sync.hasStandby(member.name) && member.isRunning
                && heartbeatAges[member.name.lowercasedApplicationName].map {
                    $0 < StalledStandbyDetector.heartbeatTimeout
                } == true
                && status.streams.contains { $0.name.matches(member.name) && $0.flushed ?? .zero < status.endOfWAL }
        }

        /// In strict mode without a better standby, returns whether the members in `/sync` stay listed, so that they can be
        /// promoted when they return (V5-041). They leave if another of the `working` members has to confirm commits. They
        /// also leave if one of them publishes `nosync`, as a member does whose data has been replaced, unless it is only stopping.
        func keepsListedMembers(whileStreaming working: [MemberName]) -> Bool {
            let listed = sync.includingFallback
            guard sync.leader?.matches(me) == true, !settings.usesWildcardInStrictMode,
                members.allSatisfy({
                    !listed.hasStandby($0.name)
                        || ($0.tags.canBeSynchronous || $0.hasOptedOutOfSync == true)
                            && (sync.fallback != nil || sitePolicy.allows($0.site))
                })
            else { return false }
            return working.isEmpty || working.count(where: sync.hasStandby) >= max(1, sync.standbys.count - sync.quorum)
        }

        /// Returns how many of the quorum standbys must confirm a commit. Those on the primary's Kubernetes node would fail
        /// together with the primary, so they are not enough if there is another one.
        package func requiredConfirmations(of standbys: [MemberName]) -> Int {
            let local = members.count { standbys.contains($0.name) && isOnPrimaryNode($0) }
            let count = settings.synchronousNodeCount
            return count > 0 && local < standbys.count ? max(count, local + 1) : count
        }
    }
}
