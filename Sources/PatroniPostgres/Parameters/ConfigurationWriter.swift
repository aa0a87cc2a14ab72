// Writes PostgreSQL's configuration files and remembers their contents.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// Computes and writes PostgreSQL's configuration files, and keeps the settings that were last written.
///
/// Writes are serialized. Each takes the synchronous settings from ``SynchronousStandbySettings`` at the last moment, so
/// a caller's outdated parameters cannot turn synchronous replication off.
@PostgresActor
package final class ConfigurationWriter {
    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let time: any TimeSource
    private let log: Logger

    /// The parameters that PostgreSQL's configuration files currently contain. The value is empty if they are unknown.
    private(set) var writtenParameters = Parameters() { didSet { writeCount += 1 } }
    /// The recovery settings that the configuration files currently contain, or nil if they are unknown or the server
    /// is a primary.
    private(set) var writtenRecoverySettings: RecoverySettings? { didSet { recoveryRevision += 1 } }
    private var recoveryRevision = 0
    /// The postmaster that was last known to run as a primary.
    private var primary: Postmaster?
    /// Whether the agent found the server running and has not rewritten its recovery settings since.
    private(set) var wasServerFoundRunning = false
    /// Whether a bootstrap is in progress. During a bootstrap, only the bootstrap code writes the configuration files,
    /// and the agent connects without a password (CFG-276).
    private(set) var isBootstrapping = false
    private var writeCount = 0
    private var synchronousSettings = SynchronousStandbySettings()
    private let writes = SerialSection()
    /// Whether `hot_standby_feedback` is forced on, so that vacuum on the primary cannot invalidate logical slots (HA-276).
    /// It is nil until the first write or slot reconciliation.
    private var enforcesHotStandbyFeedback: Bool?
    private var confirmsDemotion = true
    private var keepsWALForRewind = false
    private(set) var selectedSource: SelectedSource?
    let validator = ParameterValidator()
    /// The contents that postgresql.conf must keep until the next write, or nil if the current contents are accepted.
    private var expectedText: String?

    init(instance: LocalInstance, tracker: PostmasterTracker, time: any TimeSource, log: Logger) {
        self.instance = instance
        self.tracker = tracker
        self.time = time
        self.log = log
    }

    /// A counter that increases whenever the agent's PostgreSQL settings or the parameters in the configuration files
    /// are replaced.
    var revision: Int { instance.settingsRevision + writeCount }

    // MARK: desired contents

    /// Returns the desired parameters. While the synchronous settings are unknown, they equal the written ones.
    func desiredParameters(_ server: LocalServer) -> Parameters {
        var parameters = ServerParameters.desired(server)
        parameters.synchronousValues = synchronousValues(server) ?? writtenParameters.synchronousValues
        return parameters
    }

    private func synchronousValues(_ server: LocalServer) -> SynchronousStandbySettings.Values? {
        let configured = ServerParameters.desired(server).synchronousValues
        var values = synchronousSettings.values(configured: configured, instance.cluster)
        if server.version < 170_000 { values?.standbySlots = nil }
        return values
    }

    /// Returns the parameters in the configuration files. If those are unknown, returns the desired parameters, raised
    /// to the primary's limits where necessary (CFG-250).
    func effectiveParameters(_ server: LocalServer) async -> Parameters {
        if !writtenParameters.isEmpty { return writtenParameters }
        let desired = desiredParameters(server)
        guard let report = try? await instance.controlDataReader.pgControldataOutput(by: time.now + .seconds(5)) else {
            return desired
        }
        let lines = Dictionary(report.map { ($0.label, $0.value) }, uniquingKeysWith: { $1 })
        return ServerParameters.raisedToPrimaryValues(desired, controlData: lines).parameters
    }

    func recoverySettings(for upstream: Upstream, _ server: LocalServer) -> RecoverySettings {
        RecoveryConfiguration.following(upstream, server, instance.cluster, selected: selectedSource)
    }

    /// Returns the target of a point-in-time recovery that is configured in the data directory and has not completed.
    func pendingRecoveryTarget(_ server: LocalServer) async -> RecoveryTarget? {
        await offPool { RecoveryTarget.pending(in: server.files) }
    }

    /// Passes the planner's order to the synchronous settings. It takes effect with the next write.
    func orderSynchronousNames(_ names: SynchronousStandbyNamesSource) { synchronousSettings.order(names) }

    func recordReplicaStart() { synchronousSettings.recordReplicaStart(instance.cluster) }

    /// Makes later writes of the configuration files use `source` on a standby leader.
    func select(_ source: SelectedSource?) { selectedSource = source }

    // MARK: writing

    /// Writes the files without reloading the server.
    func write(_ configuration: DesiredConfiguration, _ server: LocalServer) async throws(JobFailure) {
        try await writes.run { () async throws(JobFailure) in try await writeFiles(configuration, server) }
    }

    /// Writes `parameters` with the current recovery settings and reloads the server. If `parameters` is nil, the written
    /// ones are kept. Returns whether the server was reloaded. Failures are logged.
    @discardableResult
    func writeAndReload(_ parameters: Parameters? = nil) async -> Bool {
        do throws(JobFailure) {
            return try await writes.run { () async throws(JobFailure) in try await rewriteAndReload(parameters) }
        } catch {
            log.error("could not write the PostgreSQL configuration: \(error)")
            return false
        }
    }

    /// Writes the synchronous settings and reloads the server, unless they are in effect already. Returns whether they
    /// have changed. Both settings change in one reload (NEXT-050).
    func applySynchronousSettings() async throws(JobFailure) -> Bool {
        try await writes.run { () async throws(JobFailure) in
            let server = try await instance.server()
            let inFile = try await readParameters(server).synchronousValues
            // The server's values differ from the file if the previous agent process exited before the reload.
            let inEffect = writtenParameters.isEmpty ? inFile : writtenParameters.synchronousValues
            if inFile == inEffect, inFile == synchronousValues(server) { return false }
            guard try await rewriteAndReload(nil) else {
                throw JobFailure("the PostgreSQL configuration has not been written yet")
            }
            return true
        }
    }

    /// Writes the recovery settings for `upstream` and reloads the server.
    func changeUpstream(to upstream: Upstream) async throws(JobFailure) {
        try await writes.run { () async throws(JobFailure) in
            let server = try await instance.server()
            // If the agent found PostgreSQL already running, discard the parameters that were read from the server.
            // Writing them back would lose the changes that are pending a restart.
            if wasServerFoundRunning { writtenParameters = Parameters() }
            let parameters = await effectiveParameters(server)
            try await writeFiles(
                DesiredConfiguration(parameters: parameters, recovery: recoverySettings(for: upstream, server)), server)
            try tracker.reload()
            wasServerFoundRunning = false
        }
    }

    /// Writes only `pg_hba.conf` and `pg_ident.conf`, which requires no connection, and reloads the server if they have changed.
    func writeAuthenticationFiles() async {
        await writes.run {
            guard !isBootstrapping, tracker.postmaster != nil, let server = try? await instance.server() else { return }
            do throws(FileError) {
                guard try await ServerConfiguration(server).applyAuthenticationFiles(desiredParameters(server)) else {
                    return
                }
            } catch { return log.error("could not write pg_hba.conf or pg_ident.conf: \(error)") }
            do throws(JobFailure) { try tracker.reload() } catch { return log.error("\(error)") }
            log.info(
                "rewrote and reloaded pg_hba.conf and pg_ident.conf because they differed from the configured rules")
        }
    }

    /// Forces `hot_standby_feedback` on or returns it to its configured value. Returns whether the server was reloaded.
    func setHotStandbyFeedback(isEnforced: Bool) async -> Bool {
        let previous = enforcesHotStandbyFeedback
        enforcesHotStandbyFeedback = isEnforced
        guard isEnforced != (previous ?? false) else { return false }
        let isReloaded = await writeAndReload()
        // Without a reload, the next call has to try again.
        if !isReloaded { enforcesHotStandbyFeedback = previous }
        return isReloaded
    }

    /// Sets whether the running replica keeps all its WAL. A stop of the server ends that.
    func setKeepsWALForRewind(_ isKept: Bool) async {
        if exchange(&keepsWALForRewind, with: isKept) != isKept { await writeAndReload() }
    }

    /// Sets whether a standby leader's files contain ``RecoverySettings/standbyLeaderParameter``.
    func setConfirmsDemotion(_ confirmsDemotion: Bool) async {
        self.confirmsDemotion = confirmsDemotion
        let isStandbyLeader = await writes.run { writtenRecoverySettings?.isStandbyLeader == true }
        if isStandbyLeader, tracker.postmaster != nil { await writeAndReload() }
    }

    /// Whether the server is a replica whose recovery settings are unknown, as happens when the agent finds PostgreSQL
    /// already running. Its configuration cannot be rewritten until an HA cycle has compared or written those settings.
    func lacksRecoverySettings(_ server: LocalServer) async -> Bool {
        // On a primary, the file is obsolete, and the next write removes it.
        if primary?.hasExited == false { return false }
        return await ServerConfiguration(server).hasStandbySignal() && writtenRecoverySettings == nil
    }

    /// Must run in `writes`. Returns false if nothing can be written yet.
    private func rewriteAndReload(_ new: Parameters?) async throws(JobFailure) -> Bool {
        let server = try await instance.server()
        let parameters = if let new { new } else { await effectiveParameters(server) }
        if await lacksRecoverySettings(server) { return false }
        var desired = DesiredConfiguration(parameters: parameters, recovery: writtenRecoverySettings)
        desired.keepsSignalFiles = desired.recovery != nil
        try await writeFiles(desired, server)
        try tracker.reload()
        return true
    }

    /// Must run in `writes`.
    private func writeFiles(_ configuration: DesiredConfiguration, _ server: LocalServer) async throws(JobFailure) {
        var desired = configuration
        let initialRecoveryRevision = recoveryRevision
        // Keep the existing recovery settings if a recovery target is pending, so that a point-in-time recovery that an
        // operator started manually can finish.
        if !isBootstrapping, await pendingRecoveryTarget(server) != nil { desired.keepsExistingRecoverySettings = true }
        if !synchronousSettings.isKnown {
            synchronousSettings.inherit(try await readParameters(server).synchronousValues)
        }
        var files = ServerConfiguration(server)
        files.valuesAcceptedByServer = await validator.exceptions(
            in: desired.parameters, version: server.version, instance.binaries, by: time.now + .seconds(10))
        guard let values = synchronousValues(server) else { throw JobFailure("synchronous_standby_names is unknown") }
        desired.parameters.synchronousValues = values
        if enforcesHotStandbyFeedback == nil {
            // A replica that streams without feedback, however briefly, clears its catalog_xmin on the primary. The value
            // of the previous agent process therefore applies until the slots have been reconciled.
            let name = "hot_standby_feedback"
            let inFile = try? await readParameters(server)[name]
            let wasEnforced = instance.cluster.useSlots && inFile == "on" && desiredParameters(server)[name] != "on"
            enforcesHotStandbyFeedback = enforcesHotStandbyFeedback ?? wasEnforced
        }
        desired.enforcesHotStandbyFeedback = enforcesHotStandbyFeedback == true
        let recovery = desired.recovery
        if recovery != nil {
            desired.keepsAllWAL = await offPool { ArchiveBacklog.exists(in: server.files) } || keepsWALForRewind
            if await offPool({ FormerPrimaryRecovery.isPending(in: server.files) }) {
                desired.recovery?.isolate()
            }
        }
        if !confirmsDemotion { desired.recovery?.isStandbyLeader = false }
        expectedText = nil
        do throws(FileError) {
            let change = try await files.apply(desired)
            for warning in change.warnings { log.warning("\(warning)") }
            expectedText = change.text
        } catch { throw JobFailure(error.description) }
        // A promotion during the write has made the recovery settings obsolete.
        if recoveryRevision == initialRecoveryRevision { writtenRecoverySettings = recovery }
        writtenParameters = desired.parameters
    }

    private func readParameters(_ server: LocalServer) async throws(JobFailure) -> Parameters {
        do throws(FileError) { return try await ServerConfiguration(server).readParameters() } catch {
            throw JobFailure(error.description)
        }
    }

    /// Replaces a replica's `restore_command` for the duration of a promotion, and returns whether it had one.
    /// The first write after the promotion removes the replacement.
    func replaceRestoreCommand(with replacement: (String) -> String) async throws(JobFailure) -> Bool {
        let isReplaced = try await writes.run { () async throws(JobFailure) in
            let server = try await instance.server()
            // Before PostgreSQL 14, a change of restore_command requires a restart.
            guard server.version >= 140_000, let writtenRecoverySettings else { return false }
            let parameters = await effectiveParameters(server)
            let commands = [writtenRecoverySettings.parameters["restore_command"], parameters["restore_command"]]
            guard let command = commands.compactMap(\.self).first(where: { !$0.isEmpty }).map(replacement) else {
                return false
            }
            var replaced = DesiredConfiguration(parameters: parameters, recovery: writtenRecoverySettings)
            replaced.parameters["restore_command"] = command
            replaced.recovery?.parameters["restore_command"] = command
            try await writeFiles(replaced, server)
            writtenParameters["restore_command"] = parameters["restore_command"]
            try tracker.reload()
            return true
        }
        // Pause briefly, so that the startup process reads the new settings before it receives the promotion request.
        if isReplaced { await time.sleep(until: time.now + .milliseconds(200)) }
        return isReplaced
    }

    /// Restores the running server's files if they have been changed or deleted, and reloads the server. In maintenance
    /// mode, only the password file is restored.
    func repairFiles() async throws(JobFailure) {
        guard !isBootstrapping, tracker.runningPostmaster != nil else { return }
        try await writes.run { () async throws(JobFailure) in try await repairConfiguration() }
        // The password file can be on another volume, which must not block the other writes if it hangs.
        guard let text = expectedText, let upstream = writtenRecoverySettings?.upstream,
            await offPool({ ConfigurationRepair.isPassfileDamaged(namedIn: text, for: upstream) })
        else { return }
        try await writes.run { () async throws(JobFailure) in try await repairPassfile() }
    }

    /// Must run in `writes`.
    private func repairConfiguration() async throws(JobFailure) {
        let server = try await instance.server()
        if expectedText == nil || instance.cluster.isPaused {
            expectedText = await offPool { ConfigurationRepair.contents(of: server.files.mainConfigurationFile) }
        }
        guard let text = expectedText, !instance.cluster.isPaused, !isBootstrapping, tracker.runningPostmaster != nil
        else { return }
        let (parameters, isReplica) = (desiredParameters(server), writtenRecoverySettings != nil)
        let repaired: [FilePath]
        do throws(FileError) {
            repaired = try await offPool { () throws(FileError) in
                try ConfigurationRepair(server: server).restoreConfiguration(text, parameters, isReplica: isReplica)
            }
        } catch { throw JobFailure(error.description) }
        try reload(afterRestoring: repaired)
    }

    /// Must run in `writes`.
    private func repairPassfile() async throws(JobFailure) {
        let repair = ConfigurationRepair(server: try await instance.server())
        guard let text = expectedText, let upstream = writtenRecoverySettings?.upstream else { return }
        let repaired: FilePath?
        do throws(FileError) {
            repaired = try await offPool { () throws(FileError) in
                try repair.restorePassfile(namedIn: text, for: upstream)
            }
        } catch {
            // The next HA cycle then rewrites the recovery settings, which selects another location.
            return writtenRecoverySettings = nil
        }
        try reload(afterRestoring: [repaired].compactMap(\.self))
    }

    private func reload(afterRestoring paths: [FilePath]) throws(JobFailure) {
        for path in paths { log.warning("restored file \"\(path)\", because it had been changed or deleted") }
        if !paths.isEmpty { try tracker.reload() }
    }

    // MARK: changes made by other components

    /// Runs a bootstrap, during which a reload of the agent's configuration leaves the files unchanged.
    func withBootstrapInProgress(_ body: @PostgresActor () async throws(JobFailure) -> Void) async throws(JobFailure) {
        isBootstrapping = true
        defer { isBootstrapping = false }
        try await body()
    }

    /// Records the parameters that a bootstrap has written for the new primary.
    func recordBootstrap(parameters: Parameters) {
        (writtenRecoverySettings, expectedText) = (nil, nil)
        writtenParameters = parameters
    }

    func recordLaunch() { wasServerFoundRunning = false }

    /// Records that the agent found PostgreSQL already running, with configuration files that the current agent process
    /// did not write.
    func recordServerFoundRunning() {
        wasServerFoundRunning = true
        (writtenRecoverySettings, expectedText) = (nil, nil)
    }

    /// Records the parameters of a server that the agent found already running. They are ignored if the files have been
    /// written since `revision`, at which the query began.
    func recordRunningParameters(_ parameters: Parameters, queriedAt revision: Int) {
        if revision == self.revision || writtenParameters.isEmpty { writtenParameters = parameters }
    }

    /// Records that the running server already uses `settings`.
    func recordRunningRecoverySettings(_ settings: RecoverySettings) { writtenRecoverySettings = settings }

    /// Marks the recovery settings in the configuration files as unknown. Call this method after the server has been
    /// stopped or cloned.
    func forgetWrittenRecoverySettings() {
        (writtenRecoverySettings, expectedText, keepsWALForRewind) = (nil, nil, false)
        validator.reset()
    }

    /// Records that `postmaster` runs as a primary, so that later writes omit the recovery settings.
    func recordPrimary(_ postmaster: Postmaster?) { (primary, writtenRecoverySettings) = (postmaster, nil) }

    /// Marks the contents of the configuration files as unknown. Call this method after `pg_rewind`, which replaces the
    /// files with those of its source.
    func forgetWrittenConfiguration() {
        (writtenRecoverySettings, expectedText) = (nil, nil)
        writtenParameters = Parameters()
    }

    /// Call this method after the major version has changed.
    package func discardVersionDependentState() { forgetWrittenRecoverySettings() }
}
