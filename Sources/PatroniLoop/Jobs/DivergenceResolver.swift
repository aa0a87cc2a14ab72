// Detects that this member's timeline has diverged from the leader's, and rewinds it.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class DivergenceResolver {
    /// The remote primary, if this member has been rewound from it and PostgreSQL has not been started since.
    private(set) var remoteRewindSource: Upstream?

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let postmaster: any PostmasterControl
    private let rewinder: any Rewinding
    private let callbacks: any RoleCallbacks
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, ruleState: RuleStateHolder,
        postmaster: any PostmasterControl,
        rewinder: any Rewinding, callbacks: any RoleCallbacks, time: any TimeSource,
        log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.ruleState = ruleState
        self.postmaster = postmaster
        self.rewinder = rewinder
        self.callbacks = callbacks
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    func check(against source: HistorySource) async throws(JobFailure) -> Divergence {
        guard case .member(let leader) = source else {
            return await rewinder.divergence(from: try settings.requireRemoteSource())
        }
        let member = try cluster.requireMember(leader)
        return await rewinder.divergence(from: member)
    }

    /// Returns whether this member is a former primary that has not diverged, and throws if it has. The check is needed in
    /// maintenance mode, in which the rules neither check a stopped server for divergence nor rewind it.
    func verifyFormerPrimary() async throws(JobFailure) -> Bool {
        guard ruleState.role == .primary || ruleState.role == .demoted, let leader = cluster.current?.leaderMember,
            leader.name != me
        else { return false }
        switch await rewinder.divergence(from: leader) {
        case .none: return true
        case .comparisonFailed: return false
        case .unchecked, .diverged, .rewindFailed, .needsReinit:
            throw JobFailure(
                """
                the timeline of this member has diverged from leader "\(leader.name)". HINT: Run "patronictl \
                resume" to leave maintenance mode, so that this member can be rewound or reinitialized.
                """
            )
        }
    }

    /// Stops PostgreSQL and runs pg_rewind. A temporary problem is reported as `cancelled`, because the rules might delete the
    /// data directory after a failure (HA-245).
    func rewind(from source: HistorySource) async throws(JobFailure) -> JobOutcome {
        let upstream = cluster.upstream(for: source.member.map(FollowTarget.member) ?? .remote, settings)
        if upstream == .nobody {
            log.warning("could not run pg_rewind, will retry: source member \"\(source)\" is not registered in the DCS")
            return .cancelled
        }
        let wasRunning = postgres.status.hasPostmaster
        do throws(JobFailure) { try await postmaster.stop(.fast, by: now + .seconds(60)) } catch {
            log.warning("postponing pg_rewind: could not stop PostgreSQL: \(error)")
            return .cancelled
        }
        if wasRunning { await callbacks.didStop(as: ruleState.role) }
        switch await runRewind(from: upstream) {
        case .rewound:
            remoteRewindSource = source == .remote ? upstream : nil
            return .succeeded
        case .failed(let reason, isFinal: true): throw JobFailure(reason)
        case .failed(let reason, isFinal: false), .postponed(let reason):
            log.warning("could not rewind with pg_rewind, will retry: \(reason)")
            return .cancelled
        case .refused(let reason): return .divergenceChecked(.needsReinit(reason))
        case .cancelled: return .cancelled
        }
    }

    func recordServerStart() { remoteRewindSource = nil }

    private func runRewind(from upstream: Upstream) async -> RewindOutcome {
        switch upstream {
        case .nobody: .cancelled
        case .member(let member): await rewinder.rewind(from: member)
        case .remote(let remote): await rewinder.rewind(from: remote)
        }
    }
}
