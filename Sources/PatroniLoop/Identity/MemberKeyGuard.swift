// Detects another agent that uses this member's name, and protects that agent's member key.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class MemberKeyGuard {
    /// How long `GET /why` keeps warning about a duplicate agent after that agent was last seen.
    private static let warningLifetime: Duration = .seconds(3600)

    private var detector: DuplicateAgentDetector

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let lease: LeaseStatus
    private let dcs: any DCSClient
    private let time: any TimeSource
    private let log: Logger

    init(
        instance: AgentInstance, config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache,
        lease: LeaseStatus, dcs: any DCSClient, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.lease = lease
        self.dcs = dcs
        self.time = time
        self.log = log
        detector = DuplicateAgentDetector(instance)
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    var conflict: NameConflict? { detector.conflict }

    var duplicateAgentWarning: String? {
        detector.otherAgent.flatMap { now - $0.seenAt < Self.warningLifetime ? $0.conflictMessage(for: me) : nil }
    }

    /// Checks the cluster state that the cycle has just read for another agent with this member's name. Returns true if
    /// this agent is the duplicate.
    func checkWhetherThisAgentIsDuplicate() -> Bool {
        detector.recordServerStatusAtAgentStart(postgres.status)
        guard let state = cluster.current else { return false }
        let previous = detector.otherAgent
        let claimsLock = lease.isValid || lease.current.raceSnapshot != nil
        detector.observe(state, me: me, claimsLock: claimsLock, at: now, ttl: settings.ttl)
        if let report = detector.otherAgent, report != previous { log.error("\(report.conflictMessage(for: me))") }
        return detector.conflict == .originalAgentIsRunning
    }

    var needsEvidenceOfReboot: Bool { detector.needsEvidenceOfReboot(at: now) }
    var isForeignLockAbandoned: Bool { detector.isForeignLockAbandoned }
    func recordLockRetained() { detector.recordLockRetained(at: now, ttl: settings.ttl) }
    func record(_ evidence: PreviousAgentEvidence) { detector.record(evidence) }

    /// Prevents an older member key in a restored DCS from being mistaken for another agent's key.
    func recordDCSRollback() { detector.resetAfterDCSRollback() }

    /// Writes the member key, unless it belongs to another agent.
    func write(_ member: Member, by deadline: Moment) async -> WriteOutcome {
        guard let value = detector.memberToPublish(member, replacing: cluster.current?.member(me)) else {
            return .conflict
        }
        let outcome = await dcs.publishMember(value.json, by: deadline)
        if outcome.isWritten { detector.recordMemberKeyWrite() }
        return outcome
    }
}
