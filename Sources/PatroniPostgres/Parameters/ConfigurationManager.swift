// Applies new settings to a server that might be running.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Compares the desired parameters with those of the running server, and rewrites and reloads the configuration if they differ.
@PostgresActor
final class ConfigurationManager {
    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let writer: ConfigurationWriter
    private let scripts: ScriptRunner
    private let time: any TimeSource
    private let log: Logger
    private let restarts: PendingRestartTracker
    private let apiReader: APIStatusReader

    private enum DeferredComparison {
        /// The server's parameters have to be read first, because this agent process did not write or check them.
        case withNewBaseline
        /// A comparison has failed or could not be applied, and is repeated at this time.
        case retry(at: Moment)
        /// The parameters can be written once the replica's recovery settings are known.
        case afterRecoverySettings
    }

    /// Set while the running server's parameters still have to be compared with the desired ones.
    private var deferredComparison: DeferredComparison?
    private let comparisons = SerialSection()
    /// Whether `pg_hba.conf` and `pg_ident.conf` have been written since PostgreSQL last accepted the agent's login.
    private var hasRewrittenAuthenticationFiles = false
    /// Whether the current postmaster is a primary or is being promoted. A status from before the promotion must not bring
    /// back the settings of a replica.
    private var isPrimary = false
    private var isStandbyLeader = false
    /// When the files are next compared with their wanted contents. It is nil while a comparison is running.
    private var nextFileRepair: Moment?
    private var lastRepairFailure: String?

    init(_ base: BaseComponents, restarts: PendingRestartTracker, apiReader: APIStatusReader) {
        instance = base.instance
        tracker = base.tracker
        connections = base.connections
        writer = base.writer
        scripts = base.scripts
        time = base.time
        log = base.log
        self.restarts = restarts
        self.apiReader = apiReader
        nextFileRepair = base.time.now
    }

    func apply(_ settings: PostgresSettings, cluster: ClusterSettings, force: Bool) async {
        let (previous, previousCluster) = (instance.settings, instance.cluster)
        let address = connections.settings.listenSettings
        instance.update(settings, cluster: cluster)
        let settings = instance.settings
        let isUnchanged =
            settings == previous && cluster.useSlots == previousCluster.useSlots
            && cluster.managesSynchronizedStandbySlots == previousCluster.managesSynchronizedStandbySlots
        // A running server keeps its port and sockets until it is restarted.
        await connections.reconfigure(
            runningAddress: tracker.isRunning && address.listensDifferently(from: settings.listenSettings)
                ? address : nil)
        apiReader.resetBackoff()
        await scripts.update(settings)
        let hasNewAccessRules =
            previous.hbaLines != settings.hbaLines || previous.identLines != settings.identLines
            || previous.hostsLines != settings.hostsLines || previous.hbaAdmitsMembers != settings.hbaAdmitsMembers
        guard !isUnchanged || force else { return }
        // The caller of a forced reload runs the callback.
        if await reconcile(force: force || hasNewAccessRules), !force { await runReloadCallback() }
    }

    func admitMembers(on hosts: [String]) async {
        instance.recordMemberAddresses(hosts.compactMap { IPAddress($0) })
        await writer.writeAuthenticationFiles()
    }

    nonisolated func parameter(_ name: String, by deadline: Moment) async -> ParameterReading? {
        await apiReader.parameter(name, by: deadline)
    }

    /// Brings the running server in line with the desired parameters. If `force` is true, the files are rewritten and reloaded
    /// even if no parameter differs. Returns whether the server was reloaded.
    @discardableResult
    func reconcile(force: Bool) async -> Bool {
        await comparisons.run { await compareAndReload(force: force) }
    }

    private func compareAndReload(force: Bool) async -> Bool {
        guard !writer.isBootstrapping, tracker.runningPostmaster != nil,
            let server = try? await instance.server()
        else { return false }
        do throws(SQLError) {
            let names = ParameterDifference.namesToQuery(
                desired: writer.desiredParameters(server), previous: writer.writtenParameters)
            let deadline = time.now + .seconds(3)
            let connection = try await connections.maintenanceConnection(by: deadline)
            let running = try await RunningSettings.read(
                names + [Parameters.standbyNamesKey, Parameters.standbySlotsKey], connection, by: deadline)
            let desired = writer.desiredParameters(server)
            let difference = ParameterDifference(desired: desired, previous: writer.writtenParameters, running: running)
            restarts.replace(with: difference.pendingRestart)
            let needsReload = difference.needsReload || force
            if needsReload, await writer.lacksRecoverySettings(server) {
                await writer.writeAuthenticationFiles()
                deferredComparison = deferredComparison ?? .afterRecoverySettings
                return false
            }
            for message in difference.messages { log.info("\(message)") }
            guard needsReload else { return false }
            guard await writer.writeAndReload(desired.filter { !difference.unrecognizedNames.contains($0) }) else {
                scheduleRetry()
                return false
            }
            log.info("PostgreSQL configuration items changed, reloading configuration.")
            restarts.refreshAfterReload()
            return true
        } catch {
            // A server must not keep the parameters of its previous role until it responds again.
            if LoginRefusal(error) != nil || !server.settings.roleOverrides.isEmpty {
                return await writeWithoutComparison(server)
            }
            log.warning("could not compare the new parameters with those of the running server, will retry: \(error)")
            await writer.writeAuthenticationFiles()
            scheduleRetry()
            return false
        }
    }

    private func scheduleRetry() {
        deferredComparison = deferredComparison ?? .retry(at: time.now + instance.cluster.loopWait)
    }

    private func runReloadCallback() async { await scripts.didReload(as: instance.memberRole) }

    /// Runs a deferred parameter comparison, if it is due. Call it when PostgreSQL accepts the agent's login.
    func reconcileIfDeferred(by deadline: Moment) async {
        switch deferredComparison {
        case nil: return
        case .retry(let due) where time.now < due: return
        case .afterRecoverySettings where writer.writtenRecoverySettings == nil && !isPrimary: return
        case .retry, .afterRecoverySettings:
            deferredComparison = nil
            // A comparison that keeps timing out must not make the server appear unresponsive.
            Task { if await reconcile(force: false) { await runReloadCallback() } }
        case .withNewBaseline:
            deferredComparison = nil
            await readBaseline(by: deadline)
            if await reconcile(force: false) { await runReloadCallback() }
        }
    }

    /// Repairs the files of the running server in the background, at most once per `loop_wait`.
    func repairFilesIfDue() {
        guard let due = nextFileRepair, time.now >= due else { return }
        nextFileRepair = nil
        Task {
            if await instance.measureWALVolume() { await reconcile(force: false) }
            var failure: String?
            do throws(JobFailure) { try await writer.repairFiles() } catch { failure = "\(error)" }
            if let failure, failure != lastRepairFailure {
                log.error("could not restore the PostgreSQL configuration files: \(failure)")
            }
            (lastRepairFailure, nextFileRepair) = (failure, time.now + instance.cluster.loopWait * 0.9)
        }
    }

    /// Reads the running parameters, because an earlier agent process might have written them (HA-018).
    private func readBaseline(by deadline: Moment) async {
        guard let server = try? await instance.server() else { return }
        do throws(SQLError) {
            let revision = writer.revision
            let running = try await RunningSettings.readConfiguredParameters(
                server, try await connections.maintenanceConnection(by: deadline), by: deadline)
            writer.recordRunningParameters(running, queriedAt: revision)
        } catch { log.warning("could not read the parameters of the running server: \(error)") }
        // The role might have changed while no agent was running.
        if !server.settings.roleOverrides.isEmpty { await writer.writeAuthenticationFiles() }
    }

    /// Records that the agent has started PostgreSQL with freshly written configuration files.
    func recordLaunch() {
        writer.recordLaunch()
        (deferredComparison, hasRewrittenAuthenticationFiles) = (nil, true)
    }

    /// Records that the settings have changed after the parameters for the last start were computed.
    func recordSettingsChangeDuringStart() { deferredComparison = deferredComparison ?? .retry(at: time.now) }

    /// Records that PostgreSQL was already running and was not started by this agent process.
    func recordServerFoundRunning() {
        writer.recordServerFoundRunning()
        (deferredComparison, hasRewrittenAuthenticationFiles) = (.withNewBaseline, false)
    }

    // MARK: settings by role

    /// Selects the settings for a postmaster that is about to start or was found running, without writing them.
    func selectRole(isPrimary: Bool) {
        self.isPrimary = isPrimary
        instance.setRole(role)
    }

    /// Applies the settings of a new role to the running server.
    func changeRole(isPrimary: Bool) async {
        self.isPrimary = isPrimary
        guard !writer.isBootstrapping, instance.setRole(role) else { return }
        // The access rules must change even if the server does not respond to the comparison of its parameters.
        await writer.writeAuthenticationFiles()
        await reconcile(force: false)
    }

    func recordRunningAsPrimary() async {
        guard !isPrimary, !writer.isBootstrapping else { return }
        writer.recordPrimary(tracker.postmaster)
        await changeRole(isPrimary: true)
    }

    func setStandbyLeader(_ isStandbyLeader: Bool) async {
        self.isStandbyLeader = isStandbyLeader
        if tracker.isRunning { await changeRole(isPrimary: isPrimary) }
    }

    func setConfirmsDemotion(_ confirmsDemotion: Bool) async { await writer.setConfirmsDemotion(confirmsDemotion) }

    private var role: ServerRole { isPrimary ? .primary : isStandbyLeader ? .standbyLeader : .replica }

    // MARK: rejected connections

    /// Records that PostgreSQL accepted the agent's login, so that the next rejected login causes `pg_hba.conf` and
    /// `pg_ident.conf` to be rewritten again.
    func recordAcceptedConnection() { hasRewrittenAuthenticationFiles = false }

    /// Rewrites `pg_hba.conf` and `pg_ident.conf` once for each period in which PostgreSQL rejects the agent's login.
    /// An operator might have edited the files, or the previous agent process might have exited before it wrote the
    /// current rules.
    func rewriteAuthenticationFilesOnce() async {
        if hasRewrittenAuthenticationFiles { return }
        hasRewrittenAuthenticationFiles = true
        await writer.writeAuthenticationFiles()
    }

    /// Writes new parameters while the agent cannot query PostgreSQL, and returns whether it has done so. If the server's
    /// parameters or upstream are unknown because it was already running, only `pg_hba.conf` and `pg_ident.conf` are written.
    private func writeWithoutComparison(_ server: LocalServer) async -> Bool {
        defer { deferredComparison = .withNewBaseline }
        guard !writer.writtenParameters.isEmpty, await writer.writeAndReload(writer.desiredParameters(server)) else {
            await writer.writeAuthenticationFiles()
            return false
        }
        log.info(
            """
            wrote and reloaded the PostgreSQL configuration without checking which parameters changed, because \
            the agent could not query PostgreSQL
            """
        )
        return true
    }
}

extension ConfigurationManager: ServerConfiguring {}
