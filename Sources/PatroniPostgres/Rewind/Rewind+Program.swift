// Runs the program pg_rewind, and fetches the WAL that it lacks.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

extension Rewind {
    /// It has room for several days of progress lines, which precede the error message.
    static let outputLimit = 16 << 20

    enum Attempt {
        case ran(Result<ProgramResult, ProgramError>)
        case ended(RewindOutcome)
    }

    func runPgRewindOnIsolatedTablespaces(from source: ConnectionString, on timeline: Timeline, by deadline: Moment)
        async -> Attempt
    {
        let tablespaces = RewindTablespaces(dataDirectory: server.files.dataDirectory)
        do throws(FileError) {
            try await offPool { () throws(FileError) in
                let isRequired = tablespaces.hasOtherFiles()
                do throws(FileError) { try tablespaces.isolate() } catch {
                    try tablespaces.restore()
                    if isRequired { throw error }
                }
            }
        } catch { return .ended(.postponed("could not protect the other files in a tablespace's location: \(error)")) }
        let attempt: Attempt
        do throws(JobFailure) { attempt = .ran(try await runPgRewind(from: source, on: timeline, by: deadline)) } catch
        {
            attempt = .ended(.failed(error.description, isFinal: true))
        }
        do throws(FileError) { try await offPool { () throws(FileError) in try tablespaces.restore() } } catch {
            return .ended(.postponed("could not move the tablespaces back after pg_rewind: \(error)"))
        }
        return attempt
    }

    /// Runs pg_rewind. If it fails because a WAL segment is missing, fetches the segment with `restore_command` and
    /// runs pg_rewind again.
    ///
    /// - Throws: The reason why pg_rewind has not run.
    func runPgRewind(from source: ConnectionString, on timeline: Timeline, by deadline: Moment)
        async throws(JobFailure) -> Result<ProgramResult, ProgramError>
    {
        var environment = await ServerConfiguration(server).writePassfileAndReturnEnvironment(for: source)
        environment["PGOPTIONS"] = SessionParameters(version: server.version).pgOptionsValue
        (environment["LANG"], environment["LC_ALL"]) = ("C", "C")
        let text = source.withoutPassword().text(version: server.version)
        logger.info("running pg_rewind from \(Redaction.redactText(text))")
        // Allow a long timeout for reading `restore_command`, which can be slow on a busy host. Without that setting,
        // pg_rewind might fail permanently.
        let restore = await prepareRestoreCommand(by: time.now + .seconds(60))
        let arguments = pgRewindArguments(
            source: "\(text) \(ConnectionString.copyTimeouts.text)", restoreCommand: restore)
        var fetched: Set<String> = []
        while true {
            let run = try await marker.protect(from: timeline) { () async throws(ProgramError) -> ProgramResult in
                try await binaries.run(
                    "/bin/sh", OrphanedTool.shellArguments(running: binaries.path(.rewind), arguments),
                    environment: environment,
                    output: .captured(limit: Self.outputLimit), by: deadline)
            }
            guard case .success(let result) = run else { return run }
            let messages = result.errorOutput.split(whereSeparator: \.isNewline).filter { !$0.hasSuffix("%) copied") }
            logger.info(
                """
                pg_rewind exit code=\(result.termination.status)
                 stdout=\(result.output)
                 stderr=\(messages.joined(separator: "\n"))
                """)
            guard !result.isSuccess, !restore.isEmpty, !arguments.contains("--restore-target-wal"),
                let segment = MissingWAL.segment(inOutput: result.errorOutput + result.output),
                fetched.insert(segment).inserted
            else { return run }
            do throws(ProgramError) {
                guard try await fetchSegment(segment, restoreCommand: restore, by: deadline) else { return run }
            } catch { return .failure(error) }
        }
    }

    /// Restores the diverged segments that a checkpoint has removed, so that they can be saved. It stops at the first segment
    /// that the archive lacks, and does nothing if the diverged WAL exceeds the space for saving it.
    func fetchRecycledWAL(after fork: DivergencePoint, by deadline: Moment) async {
        let limit = UInt64(server.settings.lostWAL.maximumTotalSize)
        guard fork.lsn < fork.minimumLocalWALEnd, fork.minimumLocalWALEnd.rawValue - fork.lsn.rawValue <= limit else {
            return
        }
        let missing = await offPool { [path = server.files.walDirectory] () -> [[String]] in
            guard let wal = try? WALDirectory(path, timelines: fork.localTimelines) else { return [] }
            return (wal.segment(of: fork.lsn)..<wal.segment(of: fork.minimumLocalWALEnd))
                .filter { wal.fileName(of: $0) == nil }
                .map { segment in
                    fork.localTimelines.filter { $0 >= fork.timeline }.map {
                        WALRange(start: wal.start(of: segment), count: 0)
                            .segmentFileName(on: $0, segmentSize: wal.segmentSize)
                    }
                }
        }
        let restore = missing.isEmpty ? "" : await prepareRestoreCommand(by: time.now + .seconds(60))
        segments: for names in missing where !restore.isEmpty {
            for name in names where (try? await fetchSegment(name, restoreCommand: restore, by: deadline)) == true {
                continue segments
            }
            return
        }
    }

    /// The timeout for fetching one segment, which might come from a slow remote archive.
    private static let restoreTimeout: Duration = .seconds(600)

    private func fetchSegment(_ segment: String, restoreCommand restore: String, by deadline: Moment)
        async throws(ProgramError) -> Bool
    {
        let line = ArchiveCommand.expand(restore, path: "pg_wal/\(segment)", file: segment)
        logger.info("Trying to fetch the missing wal: \(line)")
        let limit = min(deadline, time.now + Self.restoreTimeout)
        do throws(ProgramError) {
            let result = try await binaries.runArchiveCommand(line, in: server.files.dataDirectory, by: limit)
            if !result.isSuccess { logger.info("Failed to fetch WAL segment \(segment) required for pg_rewind") }
            return result.isSuccess
        } catch {
            guard case .timedOut = error else { throw error }
            logger.warning(
                "restore_command timed out and was terminated while fetching WAL segment \(segment) for pg_rewind")
            return false
        }
    }
}
