// One restore attempt: finds the latest backup, measures the WAL written since, and fetches the backup with WAL-E.

import Glibc
import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct WALERestore {
    /// The exit statuses that Patroni defines (TOOL-029, TOOL-080).
    static let retryExitStatus: Int32 = 1
    static let giveUpExitStatus: Int32 = 2

    let options: WALERestoreCommand
    let logger: Logger
    let time: SystemClock

    /// The arguments for `envdir` that precede the WAL-E subcommand.
    private var envdirArguments: [String] {
        [options.envdir, "wal-e"] + (options.usesInstanceProfile.isOn ? ["--aws-instance-profile"] : [])
    }

    func run() async -> Int32 {
        guard FileReading.exists(FilePath(options.envdir)) else {
            logger.error("WAL-E environment directory \"\(options.envdir)\" does not exist")
            return Self.giveUpExitStatus
        }
        let list: String
        do throws(ProgramError) {
            let result = try await ProgramRun(["envdir"] + envdirArguments + ["backup-list", "--detail", "LATEST"])
                .result(by: .distantFuture)
            guard result.isSuccess else {
                logger.error("could not list WAL-E backups: \(result.errorSummary)")
                return Self.retryExitStatus
            }
            list = result.output
        } catch {
            logger.error("\(error)")
            return Self.giveUpExitStatus
        }
        let backup: WALEBackup
        do throws(WALEBackup.BackupListError) { backup = try WALEBackup(list: list) } catch {
            logger.warning("\(error)")
            return error == .unreadable ? Self.retryExitStatus : Self.giveUpExitStatus
        }
        guard let wal = await walBytesWritten(since: backup.startLSN) else { return Self.giveUpExitStatus }
        let figures = "backup size is \(backup.expandedSizeInBytes) bytes, WAL to replay is \(wal) bytes"
        guard
            backup.isWorthRestoring(
                walBytesToReplay: wal, thresholdMegabytes: options.thresholdMegabytes,
                thresholdPercentage: options.thresholdPercentage)
        else {
            logger.info("skipping the WAL-E restore because there is too much WAL to replay: \(figures)")
            return Self.giveUpExitStatus
        }
        logger.info("restoring from WAL-E: \(figures)")
        return await fetchLatestBackup()
    }

    /// Returns the number of WAL bytes that the leader has written since `start`. Returns zero if there is no leader
    /// address (TOOL-027). If the leader is unreachable, returns nil, or zero with `--no_leader` (TOOL-028).
    private func walBytesWritten(since start: LSN) async -> Int64? {
        if options.connstring.isEmpty { return 0 }
        for attempt in 0...options.retries {
            if attempt > 0 { await time.sleep(until: time.now + .seconds(1)) }
            do {
                let connection = try await SQLConnection.open(
                    ConnectionString(userInput: options.connstring), by: time.now + .seconds(30), time: time)
                let rows = try await connection.query(Self.lsnQuery, by: time.now + .seconds(30))
                await connection.close()
                if let position = rows.first?.lsn("position") { return position.number - start.number }
                logger.warning("could not get the leader's current LSN: the query returned no value")
            } catch { logger.warning("could not get the leader's current LSN: \(error)") }
        }
        if options.worksWithoutLeader.isOn {
            logger.info(
                """
                restoring without checking how much WAL must be replayed: the leader's LSN is unknown, and \
                --no_leader is set
                """)
        }
        return options.worksWithoutLeader.isOn ? 0 : nil
    }

    private static let lsnQuery = """
        SELECT CASE WHEN pg_catalog.pg_is_in_recovery() \
        THEN GREATEST(pg_catalog.pg_last_wal_receive_lsn(), pg_catalog.pg_last_wal_replay_lsn()) \
        ELSE pg_catalog.pg_current_wal_lsn() END AS position
        """

    private func fetchLatestBackup() async -> Int32 {
        let status: Int32
        do throws(ProgramError) {
            let result = try await ProgramRun(
                ["envdir"] + envdirArguments + ["backup-fetch", options.datadir, "LATEST"], output: .inherited
            ).result(by: .distantFuture)
            switch result.termination {
            case .exited(let code): status = code
            case .signalled(let signal): status = 128 + signal
            }
        } catch {
            logger.error("\(error)")
            return Self.retryExitStatus
        }
        guard status == 0 else {
            logger.error("could not fetch the backup: WAL-E exited with status \(status)")
            return status
        }
        do throws(FileError) { try replaceDanglingWALSymlink() } catch {
            logger.error("\(error)")
            return Self.giveUpExitStatus
        }
        return 0
    }

    /// Replaces a dangling `pg_wal` symlink with an empty directory. Such a symlink remains if the backup came from a
    /// host with a separate WAL disk.
    private func replaceDanglingWALSymlink() throws(FileError) {
        let path = FilePath(options.datadir).appending("pg_wal")
        if try FileReading.kind(path) != nil { return }
        if try FileReading.kind(path, followsLinks: false) == .link { try DurableFile.remove(path) }
        try FileTree.create(path)
    }
}
