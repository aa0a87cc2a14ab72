// Applies configuration changes to the lease, the DCS client, the watchdog, PostgreSQL and the REST API.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class ConfigurationApplier {
    private static let postgresTimeout: Duration = .seconds(5)

    /// The last values that ``applyRole()`` passed on.
    private var isStandbyLeader = false
    private var confirmsDemotion = true
    private var admittedHosts: [String] = []

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let lease: LeaseStatus
    private let leaseKeeper: LeaseKeeper
    private let requests: RequestQueue
    private let dcs: any DCSClient
    private let configurator: any ServerConfiguring
    private let leaseGuard: any LeaseGuard
    private let callbacks: any RoleCallbacks
    private let notifier: any Notifier
    private let statusHolder: StatusHolder
    private let host: any AgentHost
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, ruleState: RuleStateHolder,
        lease: LeaseStatus, leaseKeeper: LeaseKeeper, requests: RequestQueue, dcs: any DCSClient,
        configurator: any ServerConfiguring, leaseGuard: any LeaseGuard, callbacks: any RoleCallbacks,
        notifier: any Notifier, statusHolder: StatusHolder, host: any AgentHost, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.ruleState = ruleState
        self.lease = lease
        self.leaseKeeper = leaseKeeper
        self.requests = requests
        self.dcs = dcs
        self.configurator = configurator
        self.leaseGuard = leaseGuard
        self.callbacks = callbacks
        self.notifier = notifier
        self.statusHolder = statusHolder
        self.host = host
        self.time = time
        self.log = log
    }

    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Applies the dynamic configuration if it is valid and has changed.
    func apply(_ stored: StoredConfiguration?, isolation: isolated any Actor = #isolation) async {
        let previous = settings
        guard let stored, config.adopt(stored) else { return }
        await applyToComponents(replacing: previous, isReload: false)
    }

    /// Reads the configuration file again and reloads PostgreSQL, even if nothing has changed (CFG-268 to CFG-275). The next
    /// cycle publishes changed tags (HA-343).
    func reload(isolation: isolated any Actor = #isolation) async {
        requests.acknowledgeReload()
        let previous = await config.reloadFile()
        await applyToComponents(replacing: previous, isReload: true)
        // The service manager waits for this notification after a reload (CFG-284).
        host.notifyServiceManager(of: .running)
    }

    /// Selects the binaries for a new data directory, if `postgresql.match_data_version` is set.
    func reloadForNewData(isolation: isolated any Actor = #isolation) async {
        if config.local.postgres.matchesDataVersion { await reload() }
    }

    /// Passes on whether this member is the standby leader, which is the only role that PostgreSQL does not report.
    func applyRole() async {
        // Without the leader lock, this member cannot rule out that another one has been promoted. Its own promotion can
        // be delayed, and the other site must not take this cluster for demoted in the meantime.
        if confirmsDemotion != (settings.isStandbyCluster && cluster.current?.leader?.name == config.memberName) {
            confirmsDemotion.toggle()
            await waitForPostgres(
                Task { [configurator, confirmsDemotion] in await configurator.setConfirmsDemotion(confirmsDemotion) })
        }
        guard isStandbyLeader != (ruleState.role == .standbyLeader) else { return }
        isStandbyLeader.toggle()
        await waitForPostgres(
            Task { [configurator, isStandbyLeader] in await configurator.setStandbyLeader(isStandbyLeader) })
    }

    /// Passes on the hosts of the other members, if pg_hba.conf depends on them. They stay while the DCS is unreachable.
    func applyMemberHosts() async {
        guard config.local.postgres.hbaAdmitsMembers, let members = cluster.current?.members else { return }
        let hosts = members.filter { $0.name != config.memberName }.compactMap(\.endpoint?.host).sorted()
        guard exchange(&admittedHosts, with: hosts) != hosts else { return }
        await waitForPostgres(Task { [configurator] in await configurator.admitMembers(on: hosts) })
    }

    /// Reverts a change to the dynamic configuration if the operator has missed the deadline to confirm it. Returns the
    /// delay until the next check, or nil if no change awaits confirmation.
    func revertUnconfirmedChange() async -> Duration? {
        guard let stored = cluster.current?.configuration else { return nil }
        let step = UnconfirmedConfigurationChange.nextStep(
            for: stored.values, at: time.wallTime, isLeader: lease.isValid, loopWait: settings.loopWait)
        switch step {
        case .noPendingChange: return nil
        case .waitForConfirmation(let remaining): return remaining
        case .rollBack(let reversal):
            switch await dcs.writeConfiguration(
                reversal.restoredConfiguration, ifVersion: stored.version, by: lease.dcsRequestDeadline())
            {
            case .written: log.warning("\(reversal.summaryMessage)")
            // A concurrent write has confirmed, reverted or replaced the change. The next cycle reads the result.
            case .conflict: break
            case .unknown(let failure):
                log.warning(
                    "could not roll back a configuration change that was not confirmed in time, will retry: \(failure)")
            }
            return .seconds(1)
        }
    }

    private func applyToComponents(
        replacing previous: ClusterSettings, isReload: Bool, isolation: isolated any Actor = #isolation
    ) async {
        for warning in isReload ? config.layered.warnings : config.layered.dynamicWarnings { log.warning("\(warning)") }
        await leaseKeeper.applySettings(replacing: previous)
        if DCSTimings(previous) != DCSTimings(settings) { await dcs.apply(DCSTimings(settings)) }
        leaseGuard.apply(config.local.watchdog, settings)
        await applyToPostgres(force: isReload)
        if isReload { await applyLogCredentialNotificationAndAPISettings() }
        if isReload, postgres.status.running != nil { await callbacks.didReload(as: ruleState.role) }
    }

    private func applyToPostgres(force: Bool) async {
        let work = Task { [configurator, local = config.local.postgres, settings] in
            await configurator.apply(local, cluster: settings, force: force)
        }
        await waitForPostgres(work)
    }

    /// A hung server must not block the HA cycle, so `work` continues in the background after `postgresTimeout`.
    private func waitForPostgres(_ work: Task<Void, Never>) async {
        if await withDeadline(now + Self.postgresTimeout, time: time, { await work.value }) == nil {
            log.warning(
                "applying the new settings to PostgreSQL is taking longer than expected, continuing in the background")
        }
    }

    private func applyLogCredentialNotificationAndAPISettings() async {
        host.configureLog(config.local.log.options)
        host.updateCredentials(config.local)
        notifier.apply(config.local.notifications)
        if let problem = await statusHolder.reconfigure(config.local.restAPI) {
            log.error("could not reconfigure the REST API, keeping its current settings: \(problem)")
        }
    }
}
