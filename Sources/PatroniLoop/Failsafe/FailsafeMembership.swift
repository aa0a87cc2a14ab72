// The content of the `failsafe` key, and this member's record of the leaders that might be running in failsafe mode.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class FailsafeMembership {
    private var map = FailsafeMap()
    /// The content of the `failsafe` key, for `GET /failsafe`. Nil if the key is malformed.
    private(set) var failsafeKeyContent: [MemberName: String]? = [:]
    private var lastLeader: FailsafeView.ObservedLockHolder?
    /// The members that have notified this agent that they stepped down or shut down.
    private var steppedDownLeaders: [MemberName] = []
    /// Each member's LSN, as reported in the last failsafe check that all members accepted.
    private var memberLSNs: [MemberName: LSN] = [:]
    /// The members whose PostgreSQL was not running at the last read of the DCS, or the last failsafe check since.
    private(set) var stoppedMembers: [MemberName] = []
    /// Nil if the previous agent process is known to have left no promise.
    private var agentStartedAt: Moment?
    /// Whether the agent has recorded that it has no promise, and so must not make one.
    private(set) var hasRecordedExit = false

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let lease: LeaseStatus
    private let host: any AgentHost
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, cluster: ClusterCache, lease: LeaseStatus, host: any AgentHost,
        time: any TimeSource
    ) {
        self.host = host
        self.config = config
        self.cluster = cluster
        self.lease = lease
        self.time = time
        agentStartedAt = time.now
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// The members that must accept this leader during a DCS outage, with their API URLs.
    var membersRequiredToConsent: [MemberName: String]? { map.peersThatMustConsent(for: me) }

    /// The input for the failsafe rules.
    var snapshotForRules: FailsafeView {
        var view = FailsafeView(
            peersThatMustConsent: membersRequiredToConsent, promise: lease.current.failsafePromise,
            lastLeader: lastLeader, startedAt: agentStartedAt
        )
        if !steppedDownLeaders.isEmpty { view.steppedDownMembers = steppedDownLeaders }
        return view
    }

    /// The cluster state to use for maintaining replication slots. During a DCS outage, this is the last known state,
    /// updated with the LSNs from failsafe checks (HA-040, HA-042, HA-217).
    var clusterForSlots: Cluster? {
        let promise = lease.current.failsafePromise.flatMap { $0.isValid(at: now) && $0.leader != me ? $0 : nil }
        if let state = cluster.current {
            return state.isLeaderLockFree ? promise?.insertingLeader(into: state) ?? state : state
        }
        guard settings.isFailsafeModeEnabled, var last = cluster.lastWithLeader else { return nil }
        if let promise { return promise.insertingLeader(into: last) }
        guard let agreedUntil = lease.current.failsafeAgreedUntil, now < agreedUntil else { return nil }
        for index in last.members.indices where last.members[index].tags.replicateFrom != nil {
            last.members[index].position = memberLSNs[last.members[index].name] ?? last.members[index].position
        }
        return last
    }

    func observe(_ state: Cluster) {
        map.recordRead(state.failsafe)
        failsafeKeyContent = state.failsafe
        stoppedMembers = state.members.filter { !$0.isRunning }.map(\.name)
        lastLeader = state.isLeaderLockFree ? nil : state.leader.map { .init(name: $0.name, at: now) }
    }

    /// Restores the list of members whose consent failsafe mode requires, as saved by the previous agent process.
    func restore(_ members: [MemberName: String]) {
        map = FailsafeMap(confirmedMembers: members.merging([me: config.local.restAPI.apiURL]) { $1 })
    }

    /// Call this method before the REST API starts, because it deletes a record that a new promise makes wrong.
    func loadRecordOfExit(isolation: isolated any Actor = #isolation) async {
        if await host.takeRecordOfExitWithoutPromise(of: me, in: config.local.postgres.dataDirectory) {
            agentStartedAt = nil
        }
    }

    /// Spares the next agent process the wait for an unknown promise. Call this method after PostgreSQL has stopped.
    func recordExit(isolation: isolated any Actor = #isolation) async {
        guard settings.isFailsafeModeEnabled, lease.current.failsafePromise?.isValid(at: now) != true,
            agentStartedAt.map({ now - $0 >= settings.ttl }) ?? true
        else { return }
        hasRecordedExit = true
        await host.recordExitWithoutPromise(of: me, in: config.local.postgres.dataDirectory)
    }

    func recordCheck(_ responses: FailsafeResponses) {
        guard responses.haveAllAccepted else { return }
        memberLSNs = responses.positions
        stoppedMembers = responses.replies.map(\.name).filter { memberLSNs[$0] == nil }
    }

    func recordStepDown(of leader: MemberName) {
        if !steppedDownLeaders.contains(leader) { steppedDownLeaders.append(leader) }
    }

    /// Returns the members to write to the `failsafe` key, or nil if the key is up to date. Failsafe checks require the
    /// consent of these members from now on, because a write can succeed even if its response is lost.
    func beginKeyUpdate() -> [MemberName: String]? {
        guard settings.isFailsafeModeEnabled, lease.isValid, let state = cluster.current else { return nil }
        let members = map.mapToPublish(
            members: state.members, me: me, apiURL: config.local.restAPI.apiURL, at: now, ttl: settings.ttl,
            isExpected: settings.expects)
        if members == map.confirmedMembers { return nil }
        map.recordWrite(members, .unknown(DCSError(.unreachable, "the write is still in progress")))
        return members
    }

    func finishKeyUpdate(members: [MemberName: String], outcome: WriteOutcome) {
        map.recordWrite(members, outcome)
        if case .written = outcome { failsafeKeyContent = members }
    }
}
