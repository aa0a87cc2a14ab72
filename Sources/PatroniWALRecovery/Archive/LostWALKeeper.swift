// Saves this member's diverged WAL before a rewind or reinitialization, and reports the lost transactions.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

@PostgresActor
package final class LostWALKeeper {
    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let time: any TimeSource
    private let log: Logger

    /// The latest record of diverged WAL if it could not be written to disk, and otherwise nil.
    private var unwrittenLoss: DivergedWAL?
    /// Whether the server was the primary of timeline 1 before it was last started as a replica.
    private var wasPrimaryOfFirstTimeline = false

    package init(_ base: BaseComponents) {
        instance = base.instance
        tracker = base.tracker
        connections = base.connections
        time = base.time
        log = base.log
    }

    // MARK: recording

    package func preserveLostWAL(comparedWith leader: Upstream) async -> String? {
        switch leader {
        case .member(let member):
            guard let endpoint = member.endpoint else { return nil }
            return await preserveLostWAL(comparedWith: ServerAddress(endpoint), called: member.name.text)
        case .remote(let remote):
            guard let address = ServerAddress(remote) else { return nil }
            return await preserveLostWAL(comparedWith: address, called: "the remote primary")
        case .nobody: return nil
        }
    }

    package func preserveLostWAL(comparedWith leader: ServerAddress, called name: String) async -> String? {
        guard let server = try? await instance.server() else { return nil }
        let rewind = Rewind(server: server, binaries: instance.binaries, logger: log, time: time)
        switch await rewind.findDivergencePoint(from: leader, by: time.now + .seconds(10)) {
        case .notDiverged: log.info("no transactions were lost: the local timeline has not diverged from \(name)")
        case .unknown(let reason): log.warning("could not determine whether transactions were lost: \(reason)")
        case .diverged(let fork):
            let divergedWAL = await DivergedWALPreserver(server: server, logger: log, time: time).preserveWAL(
                after: fork, catalogServer: rewind.sourceConnection(leader))
            unwrittenLoss = divergedWAL.isPersisted ? nil : divergedWAL
            logSummary(of: divergedWAL)
            guard mustKeepUnsavedCommits, divergedWAL.hasUnsavedCommits(after: fork) else { break }
            return """
                it might have the only copy of acknowledged commits (\(divergedWAL.problems.joined(separator: "; "))). \
                HINT: If "postgresql.lost_wal" lacks room, correct that, and the agent tries again. To discard them, \
                reinitialize this member or set "postgresql.lost_wal.size" to 0.
                """
        }
        return nil
    }

    /// If every commit waits for a standby, those that a failover loses were not acknowledged, and the new primary might be
    /// waiting for this member. Without strict mode, a primary can commit alone. Replication between sites is asynchronous.
    private var mustKeepUnsavedCommits: Bool {
        let (cluster, settings) = (instance.cluster, instance.settings)
        let hasManualStandbys = settings.parameters["synchronous_standby_names"]?.string ?? "" != ""
        let isAwaited = cluster.isSynchronous ? cluster.isSynchronousModeStrict : hasManualStandbys
        return settings.lostWAL.maximumTotalSize > 0 && (cluster.isStandbyCluster || !isAwaited)
    }

    /// Keeps the record of the diverged WAL in memory for ``divergedWALRecords(by:)`` if it could not be written to
    /// disk.
    package func retainIfUnwritten(_ divergedWAL: DivergedWAL) {
        if !divergedWAL.isPersisted { unwrittenLoss = divergedWAL }
    }

    package func serverWillStart(_ server: LocalServer, asReplica: Bool) async {
        wasPrimaryOfFirstTimeline = await isPrimaryOfFirstTimeline(server) && asReplica
    }

    /// Call after a promotion. If this server was already the primary of timeline 1, records that no transactions were
    /// lost. The cluster history does not name the primary of timeline 1, so the restart would otherwise look like a
    /// failover whose old primary is missing.
    package func serverWasPromoted() {
        guard wasPrimaryOfFirstTimeline else { return }
        Task {
            wasPrimaryOfFirstTimeline = false
            guard let server = try? await instance.server() else { return }
            await DivergedWALPreserver(server: server, logger: log, time: time).recordLosslessRestart()
        }
    }

    /// Returns whether the stopped server was the primary of timeline 1. A fresh base backup has a primary's control
    /// file too, so the result is false if `backup_label` exists.
    private func isPrimaryOfFirstTimeline(_ server: LocalServer) async -> Bool {
        guard let control = try? await instance.controlDataReader.read(by: time.now + .seconds(1)),
            control.timeline == Timeline(1), control.state == .shutDown || control.state == .inProduction
        else { return false }
        return await offPool { !FileReading.exists(server.files.dataDirectory.appending("backup_label")) }
    }

    private func logSummary(of divergedWAL: DivergedWAL) {
        guard let loss = divergedWAL.lossSummary, !loss.isEmpty else {
            if divergedWAL.lossSummary == nil {
                log.warning("\(divergedWAL.summary)")
            } else {
                log.info("\(divergedWAL.summary)")
            }
            return
        }
        let tables = loss.tables.prefix(10).map { "\($0)" }
        let more = loss.tables.count > 10 ? ["and \(loss.tables.count - 10) more tables"] : []
        log.warning("\(divergedWAL.summary). \((tables + more).joined(separator: "; "))")
        if let directory = divergedWAL.preservedWALDirectory {
            log.info(
                "saved the WAL of the lost transactions in \"\(directory)\". HINT: Run \"patronictl lost\" for details."
            )
        }
        for problem in divergedWAL.problems { log.warning("lost transactions: \(problem)") }
    }

    // MARK: reporting

    package func divergedWALRecords(by deadline: Moment) async -> [DivergedWAL] {
        await resolveTableNames()
        let (settings, name) = (instance.settings, instance.name)
        let wal = settings.dataDirectory.appending("pg_wal")
        let written = await offPool(by: deadline, time: time) { () -> [DivergedWAL] in
            let kept = LostWALRepository(data: settings.dataDirectory, wal: wal, directory: settings.lostWAL.directory)
            return kept.storedRecords().map(\.tail) + kept.unreadableRecords(member: name)
        }
        return [unwrittenLoss].compactMap { $0 } + (written ?? [])
    }

    /// Decodes the lost transactions of all diverged WAL. The result is built in memory and is therefore limited to 4
    /// MB. `GET /lost?stream=ID` has no limit.
    package func lostChanges(by deadline: Moment) async -> [LostChanges] {
        var all: [LostChanges] = []
        var remainingBytes = 4 << 20
        for divergedWAL in await divergedWALRecords(by: deadline) where divergedWAL.lossSummary?.isEmpty != true {
            var (parser, collector) = (LostTransactionStreamParser(), LostChangesCollector(divergedWAL))
            for await bytes in LossDecoderProcess.stream(divergedWAL) {
                for event in parser.parse(bytes) { collector.add(event) }
                remainingBytes -= bytes.count
                if remainingBytes < collector.setupOverheadBytes || time.now >= deadline { break }
            }
            remainingBytes -= collector.setupOverheadBytes
            all.append(
                collector.collectedChanges(
                    problemIfInterrupted: "not all transactions are shown. HINT: Use a newer version of patronictl."))
        }
        return all
    }

    /// Looks up missing table names on the running server. The server is not queried if no name is missing.
    private func resolveTableNames() async {
        guard tracker.isRunning, let server = try? await instance.server() else { return }
        await DivergedWALPreserver(server: server, logger: log, time: time).resolveMissingTableNames(
            using: connections.settings.localConnection(.patroni))
    }
}

extension DivergedWAL {
    /// Whether the server has commits after `fork`, or unreadable WAL, that the saved copy lacks.
    fileprivate func hasUnsavedCommits(after fork: DivergencePoint) -> Bool {
        guard let lossSummary else { return fork.minimumLocalWALEnd > fork.lsn }
        return isReadToEnd == false || !lossSummary.isEmpty && preservedWALDirectory == nil
    }
}

extension LostWALKeeper: LostWALKeeping, LostWALRecording {}
