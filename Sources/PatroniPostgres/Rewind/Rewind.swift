// Returns a diverged server to the leader's history: detects the divergence, runs crash recovery if needed, and runs
// pg_rewind.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

package struct Rewind: Sendable {
    let server: LocalServer
    let binaries: PostgresBinaries
    let logger: Logger
    var time: any TimeSource = SystemClock()

    package init(server: LocalServer, binaries: PostgresBinaries, logger: Logger, time: any TimeSource = SystemClock())
    {
        self.server = server
        self.binaries = binaries
        self.logger = logger
        self.time = time
    }

    var settingsReader: OfflineSettingsReader { OfflineSettingsReader(files: server.files, binaries: binaries) }
    private var offlineArchiver: OfflineWALArchiver {
        OfflineWALArchiver(files: server.files, binaries: binaries, logger: logger, time: time)
    }
    var controlDataReader: ControlDataReader {
        ControlDataReader(dataDirectory: server.files.dataDirectory, binaries: binaries)
    }

    var marker: PartialRewindMarker { PartialRewindMarker(dataDirectory: server.files.dataDirectory) }

    /// Archives pending WAL first, because a rewind or crash recovery can destroy it.
    private func archivePendingWAL(by deadline: Moment) async {
        await offlineArchiver.archivePending(
            await settingsReader.archiveMethod(by: min(deadline, time.now + .seconds(60))), by: deadline)
    }

    // MARK: Divergence detection

    /// Compares the local timeline history with the leader's (HA-236, HA-237). The verdict is `notDiverged` only if the
    /// leader could be queried. If `isStopped` is true, WAL that was received but not replayed is also checked.
    func checkDivergence(
        _ local: LocalWALEnd, isStopped: Bool = false, against leader: ServerAddress, by deadline: Moment
    ) async -> DivergenceVerdict {
        logger.info("Local \(local)")
        let identity: SystemIdentity
        var history: TimelineHistory?
        do throws(SQLError) {
            // Commits that wait for this replica can use up the leader's connections, so the verdict needs no SQL session.
            let (connection, isInRecovery) = try await ReplicationCommands.connect(
                server.settings.replicationConnection(to: leader), by: deadline, time: time)
            if isInRecovery {
                await connection.close()
                return .unknown(Self.sourceIsInRecovery)
            }
            identity = try await ReplicationCommands.identifySystem(connection, by: deadline)
            logger.info("primary_timeline=\(identity.timeline)")
            if let problem = await systemIdentifierMismatch(identity, leader, by: deadline) {
                await connection.close()
                return .unknown(problem)
            }
            if identity.timeline > Timeline(1) {
                do throws(SQLError) {
                    let text = try await ReplicationCommands.timelineHistory(
                        identity.timeline, on: connection, by: deadline)
                    logger.info("primary: history=\(text)")
                    history = TimelineHistory(historyFile: text)
                } catch {
                    // The leader's history file might have been removed. That is tolerated if the local server has also
                    // reached the leader's timeline, because comparing timeline IDs is then sufficient.
                    guard case .server = error, identity.timeline <= local.timeline else { throw error }
                    logger.warning(
                        """
                        could not read the leader's history of timeline \(identity.timeline), so the check for a \
                        diverged timeline continues without that history: \(error)
                        """)
                }
            }
            await connection.close()
        } catch { return .unknown("Exception when working with primary via replication connection: \(error)") }
        // The control file of an incomplete rewind describes the leader's history, but the data does not match it.
        if isStopped, (try? await marker.state()) == .unusable {
            return .diverged(because: "the last rewind did not complete")
        }
        let own = local.timeline
        let ownHistory = await offPool { [wal = server.files.walDirectory] in HistoryFile.read(own, in: wal)?.history }
        let isRewound = await isRewoundBeyondLocalWAL(by: deadline)
        let part = DivergenceCheck.lastCommonRange(
            local, leaderTimeline: identity.timeline, history: history, ownHistory: ownHistory, leaderEnd: identity.lsn)
        var bytes = WALComparison.unknown("the servers have no WAL in common")
        if let part {
            bytes = await compareWAL(
                of: isRewound ? part.firstRecord : part, ours: (ownHistory?.rows.map(\.timeline) ?? []) + [own],
                theirs: (history?.rows.map(\.timeline) ?? []) + [identity.timeline], leader, by: deadline)
            let needsProof = local.isOfPrimary && own == identity.timeline && own > Timeline(1)
            if case .unknown = bytes, needsProof, await isContinuedInArchive(part) { bytes = .equal }
        }
        var verdict = DivergenceCheck.evaluate(
            local, leaderTimeline: identity.timeline, leaderHistory: history, ownHistory: ownHistory,
            leaderEnd: isRewound ? nil : identity.lsn, hasEqualWAL: bytes == .equal)
        if let part { verdict = DivergenceCheck.refine(verdict, withByteComparison: bytes, of: part) }
        if isStopped, verdict == .notDiverged {
            await removeWALNotInLeaderHistory(
                after: local, leaderTimeline: identity.timeline, leaderHistory: history, leader: leader, by: deadline)
        }
        return verdict
    }

    /// Returns an error message if the leader's system identifier differs from the local one. An unrelated cluster must
    /// not be treated as diverged, because a wrong host in `standby_cluster` could then cause the local data to be
    /// deleted.
    private func systemIdentifierMismatch(_ identity: SystemIdentity, _ leader: ServerAddress, by deadline: Moment)
        async -> String?
    {
        let problem: String
        do throws(ControlDataError) {
            let ours = try await controlDataReader.read(by: deadline).systemIdentifier
            if ours == identity.systemIdentifier { return nil }
            problem =
                "system identifier mismatch: \(leader) has \(identity.systemIdentifier), this server has \(ours)"
        } catch { problem = "could not compare the local system identifier with that of \(leader): \(error)" }
        logger.error("\(problem)")
        return problem
    }

    private static let sourceIsInRecovery = "Leader is still in_recovery and therefore can't be used for rewind"

    /// Returns the reason why the leader cannot be the source for pg_rewind, or nil if it is a reachable primary.
    private func rewindSourceProblem(with leader: ServerAddress, by deadline: Moment) async -> String? {
        do throws(SQLError) {
            let query = "SELECT pg_catalog.pg_is_in_recovery()"
            let rows = try await SQLConnection.queryOnce(sourceConnection(leader), query, by: deadline, time: time)
            return rows.first?[0] == "f" ? nil : Self.sourceIsInRecovery
        } catch { return "could not query the leader: \(error)" }
    }

    /// Returns the connection string for pg_rewind's source server.
    package func sourceConnection(_ leader: ServerAddress) -> ConnectionString {
        server.connection(toLeader: leader, as: server.rewindUser)
    }

    // MARK: crash recovery

    /// Returns whether the data is a base backup that has not been started. Before PostgreSQL 15, a primary that has crashed
    /// during an exclusive backup also has the label.
    func hasBackupLabel() async -> Bool {
        let label = server.files.dataDirectory.appending("backup_label")
        return await offPool { FileReading.exists(label) } && server.version >= 150_000
    }

    /// Runs crash recovery without connections or archiving (HA-077). It writes WAL, so it is only for a server that will be
    /// rewound, or cannot start as a standby. The server must be stopped. Returns an error message, or nil on success.
    func recoverInSingleUserMode(archivesFirst: Bool = true, by deadline: Moment = .distantFuture) async -> String? {
        let data = server.files.dataDirectory
        do { try await marker.requireCompleteData() } catch { return error.explanation }
        if await hasBackupLabel() {
            return "cannot run crash recovery in single-user mode: the data directory contains a backup_label file"
        }
        if archivesFirst { await archivePendingWAL(by: deadline) }
        await offlineArchiver.clearArchiveStatus()
        do throws(FileError) { try await ServerConfiguration(server).removeSignalFiles() } catch {
            return error.description
        }
        var options = await previousStartOptions()
        options["config_file"] = server.files.mainConfigurationFile.string
        options["archive_mode"] = "on"
        options["archive_command"] = "false"
        // Keep all WAL. Otherwise the end-of-recovery checkpoint would recycle segments that pg_rewind and the analysis
        // of lost transactions need.
        options["wal_keep_size"] = "1048576"
        var arguments = ["--single", "-D", data.string]
        for (name, value) in options.sorted(by: { $0.key < $1.key }) { arguments += ["-c", "\(name)=\(value)"] }
        logger.info("running crash recovery in single-user mode")
        let environment = await offPool {
            Postmaster.environmentToIgnoreStalePID(in: data, programName: binaries.serverBinaryName)
        }
        do throws(ProgramError) {
            let result = try await binaries.run(
                .postgres, arguments + ["template1"], environment: environment, by: deadline)
            if result.isSuccess { return nil }
            // The login follows the recovery, and fails if the database does not exist.
            if (try? await controlDataReader.read(by: deadline))?.state == .shutDown { return nil }
            logger.error("Crash recovery finished with \(result.termination): \(result.errorOutput)")
            return "crash recovery in single-user mode failed: \(result.errorSummary)"
        } catch { return error.description }
    }

    /// Returns the command-line options of the previous server start, from `postmaster.opts`. Recovery needs them,
    /// because it refuses to run with lower limits such as `max_connections`.
    private func previousStartOptions() async -> [String: String] {
        let path = server.files.dataDirectory.appending("postmaster.opts")
        let text = await offPool { () -> String in (try? FileReading.text(path)) ?? "" }
        return Self.options(postmasterOptions: text)
    }

    static func options(postmasterOptions text: String) -> [String: String] {
        var options: [String: String] = [:]
        for word in ParsedCommand(text)?.arguments ?? [] where word.hasPrefix("--") {
            let parts = word.dropFirst(2).split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            if parts.count == 2 { options[String(parts[0]).replacing("-", with: "_")] = String(parts[1]) }
        }
        return options
    }

    // MARK: rewinding

    /// Ensures that a standby cluster's remote primary has completed a checkpoint since its promotion (HA-239, HA-229).
    /// Unlike a member, the remote primary does not publish this in the DCS. As a superuser, the agent runs
    /// `CHECKPOINT`. As the rewind user, it only checks. Returns an error message, or nil if the rewind can start.
    func ensureCheckpoint(on remote: ServerAddress) async -> String? {
        let isSuperuser = server.settings.rewind == nil
        do throws(SQLError) {
            let connection = try await SQLConnection.open(sourceConnection(remote), by: queryDeadline, time: time)
            defer { Task { await connection.close() } }
            if isSuperuser {
                _ = try await connection.query("SET statement_timeout = 0", by: queryDeadline)
                _ = try await connection.query("CHECKPOINT", by: time.now + .seconds(600))
                return nil
            }
            let rows = try await connection.query(Self.hasCheckpointSincePromotionQuery, by: queryDeadline)
            return rows.first?[0] == "t" ? nil : "leader has not run a checkpoint yet"
        } catch { return "not accessible or not healthy: \(error)" }
    }

    private static let hasCheckpointSincePromotionQuery = """
        SELECT NOT pg_catalog.pg_is_in_recovery() AND timeline_id = ('x' || pg_catalog.substr(
         pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_lsn()), 1, 8))::bit(32)::int
         FROM pg_catalog.pg_control_checkpoint()
        """

    /// Rewinds the stopped server to `leader`, whose control data must already reflect its promotion (HA-239, HA-240).
    /// The rewind copies the leader's configuration files, so write the local configuration again before the next
    /// start. `keep` is called before anything is overwritten, so that the caller can preserve the diverged WAL. It returns
    /// why the rewind must not begin, or nil.
    func run(
        from leader: ServerAddress, by deadline: Moment = .distantFuture, keep: () async -> String? = { nil }
    ) async -> RewindOutcome {
        // An earlier run can have left incomplete copies of the source's segments, which must not be archived.
        let isFirstRun: Bool
        do { isFirstRun = try await marker.state() == .absent } catch {
            return .failed(error.explanation, isFinal: true)
        }
        if isFirstRun { await archivePendingWAL(by: deadline) }
        if let problem = await rewindSourceProblem(with: leader, by: queryDeadline) { return .postponed(problem) }
        // Crash recovery would accept the missing WAL, and pg_rewind would then miss pages.
        if isFirstRun, await lacksWALForConsistency(by: queryDeadline) {
            return .failed(
                "the server has not reached a consistent state, and lacks the WAL to reach one", isFinal: true)
        }
        if await needsCrashRecovery(),
            let problem = await recoverInSingleUserMode(archivesFirst: !isFirstRun, by: deadline)
        {
            if JobToken.current.isCancelled || Task.isCancelled { return .cancelled }
            return await configurationError().map { .postponed($0) } ?? .failed(problem, isFinal: true)
        }
        let divergence = await findDivergencePoint(from: leader, by: queryDeadline)
        if isFirstRun, case .unknown(let reason) = divergence { return .postponed(reason) }
        if isFirstRun, case .diverged(let fork) = divergence { await fetchRecycledWAL(after: fork, by: deadline) }
        if let reason = await keep(), isFirstRun { return .refused(reason) }
        let connection = sourceConnection(leader)
        let timeline: Timeline
        do throws(SQLError) { timeline = try await currentTimeline(of: leader) } catch {
            return .postponed("could not query the leader: \(error)")
        }
        let run: Result<ProgramResult, ProgramError>
        switch await runPgRewindOnIsolatedTablespaces(from: connection, on: timeline, by: deadline) {
        case .ran(let result): run = result
        case .ended(let outcome): return outcome
        }
        let failure: String
        var wasKilled = false
        do throws(ProgramError) {
            let result = try run.get()
            if result.isSuccess {
                if Self.reportsSameTimeline(result.output + result.errorOutput) {
                    return await sameTimelineOutcome(for: leader)
                }
                if case .diverged(let fork) = divergence { await hideDivergedWAL(after: fork) }
                await writeWALRecordOnSource(connection)
                return await completeRewind()
            }
            failure = "pg_rewind: \(result.errorSummary.trimmingPrefix("pg_rewind: "))"
            // An invalid option must not be mistaken for damaged data, which could be discarded.
            if !server.settings.rewindOptions.isEmpty, let problem = await optionError() { return .postponed(problem) }
            if case .signalled = result.termination { wasKilled = true }
        } catch {
            if case .cancelled = error { return .cancelled }
            failure = error.description
        }
        // If an operator or the OOM killer killed pg_rewind, allow a retry, because the data might still be usable. The
        // server must not start until pg_rewind has completed.
        if wasKilled {
            logger.warning("pg_rewind was terminated by a signal")
        } else if await rewindSourceProblem(with: leader, by: queryDeadline) == nil {
            logger.error("Failed to rewind from healthy primary: \(leader)")
            return .failed(failure, isFinal: true)
        } else {
            logger.warning("Failed to rewind because primary \(leader) become unreachable")
        }
        // The failed attempt might have damaged the control file (HA-401).
        let canTryAgain = (try? await controlDataReader.read(by: queryDeadline))?.allowsRewind == true
        return .failed(failure, isFinal: !canTryAgain)
    }

    /// pg_rewind would run crash recovery itself, but fails on a crashed replica (HA-243). It also ignores changes after the
    /// minimum recovery point, which a former primary has if it was stopped during its replay. It assumes that all WAL
    /// before that point has been replayed, which is not the case before a consistent state.
    private func needsCrashRecovery() async -> Bool {
        guard let control = try? await controlDataReader.read(by: queryDeadline), control.state != .shutDown else {
            return false
        }
        // The end of an earlier backup in the WAL clears `backupStart` too soon.
        if await hasRewindLabel(isPending: false) || control.backupStart != nil { return true }
        let isFormerPrimary = await offPool { FormerPrimaryRecovery.isPending(in: server.files) }
        if control.state.isUnclean || control.newestTimeline != control.timeline || isFormerPrimary { return true }
        return await hasCheckpoint(after: control)
    }

    private func completeRewind() async -> RewindOutcome {
        // That version's pg_rewind copies a database that only this server has dropped, but not its PG_VERSION.
        if server.version < 140_000 {
            do throws(FileError) {
                try await offPool { () throws(FileError) in
                    try DatabaseDirectories.restoreVersionFiles(in: server.files.dataDirectory)
                }
            } catch { return .failed(error.description, isFinal: false) }
        }
        if server.settings.rewindOptions.contains(where: { $0.name == "no-sync" }) {
            do throws(FileError) { try await DataDirectorySync.run(for: server) } catch {
                if JobToken.current.isCancelled { return .cancelled }
                return .failed("could not flush the rewound data directory: \(error)", isFinal: true)
            }
        }
        await marker.removeAfterSuccess()
        return .rewound
    }

    private func currentTimeline(of source: ServerAddress) async throws(SQLError) -> Timeline {
        let connection = try await SQLConnection.open(
            server.settings.replicationConnection(to: source), by: queryDeadline, time: time)
        let identity = try await ReplicationCommands.identifySystem(connection, by: queryDeadline)
        await connection.close()
        return identity.timeline
    }

    /// Returns PostgreSQL's error message if its configuration is invalid, and otherwise nil. A configuration error
    /// must not be mistaken for damaged data, which could be discarded.
    private func configurationError() async -> String? {
        let launch = PostmasterLaunch(
            dataDirectory: server.files.dataDirectory, configurationFile: server.files.mainConfigurationFile)
        return await FailedStartDiagnoser(
            launch: launch, binaries: binaries, version: server.version / 10000, currentLogfilesStampBeforeStart: nil
        )
        .configurationError(by: queryDeadline)
    }

    /// Returns whether pg_rewind's output reports that it did nothing because both servers are on the same timeline.
    /// pg_rewind decides this from the timeline IDs in the control files alone.
    static func reportsSameTimeline(_ output: String) -> Bool {
        output.contains("source and target cluster are on the same timeline")
    }

    /// Returns the outcome when pg_rewind reports that both servers are on the same timeline. The rewind is postponed
    /// if the leader has not run a checkpoint since its promotion. Otherwise the failure is final.
    private func sameTimelineOutcome(for leader: ServerAddress) async -> RewindOutcome {
        do throws(SQLError) {
            let connection = try await SQLConnection.open(sourceConnection(leader), by: queryDeadline, time: time)
            let rows = try await connection.query(Self.hasCheckpointSincePromotionQuery, by: queryDeadline)
            await connection.close()
            guard rows.first?[0] == "t" else { return .postponed("leader has not run a checkpoint yet") }
        } catch { return .postponed("could not query the leader: \(error)") }
        return .failed(
            """
            pg_rewind cannot rewind this server: it has diverged from the leader, but both servers have the same \
            timeline ID
            """,
            isFinal: true)
    }

    /// Writes a WAL record on the source server, so that the rewound server can finish recovery. A rewound server must
    /// recover up to the source's insert LSN. After a segment switch, that LSN lies past a page header that is not
    /// written until the next record. Without a new record, the rewound server would never accept connections.
    private func writeWALRecordOnSource(_ source: ConnectionString) async {
        var source = source
        source["options"] = "-c synchronous_commit=off"
        guard let connection = try? await SQLConnection.open(source, by: queryDeadline, time: time) else { return }
        _ = try? await connection.query("SELECT pg_catalog.txid_current()", by: queryDeadline)
        await connection.close()
    }

    /// The deadline for one short query within a long job.
    private var queryDeadline: Moment { time.now + .seconds(10) }
}
