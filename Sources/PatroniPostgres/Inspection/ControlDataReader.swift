// Determines whether the data directory is empty, is unreadable or contains a cluster, and reads the cluster's control
// data.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import PatroniWAL
import SystemPackage

/// The reason why the control data could not be read.
package struct ControlDataError: Error, Sendable, Hashable, CustomStringConvertible {
    package var description: String
    package init(_ description: String) { self.description = description }
}

/// Reads `global/pg_control`. A file with a known layout is parsed directly, which takes microseconds. Otherwise
/// pg_controldata is used.
package struct ControlDataReader: Sendable {
    package var dataDirectory: FilePath
    package var binaries: PostgresBinaries
    private let time: any TimeSource

    package init(dataDirectory: FilePath, binaries: PostgresBinaries, time: any TimeSource = SystemClock()) {
        self.dataDirectory = dataDirectory
        self.binaries = binaries
        self.time = time
    }

    /// Classifies the contents of the data directory.
    package func inspect(by deadline: Moment) async -> DataDirectoryState {
        let directory = dataDirectory
        let contents = await offPool(by: deadline) { () -> DirectoryContents in Self.classify(directory) }
        switch contents {
        case nil: return .inaccessible("timed out reading data directory \"\(dataDirectory)\"")
        case .cluster(let data): return .initialized(data)
        case .empty: return .empty
        case .inaccessible(let reason): return .inaccessible(reason)
        case .otherFiles:
            do throws(ControlDataError) { return .initialized(try await read(by: deadline)) } catch {
                return .systemIdentifierUnreadable(error.description)
            }
        }
    }

    /// Reads the control data. Throws if it is missing or damaged.
    package func read(by deadline: Moment) async throws(ControlDataError) -> ControlData {
        let path = dataDirectory.appending("global/pg_control")
        var reason = "timed out reading control file \"\(path)\""
        // The checksum can be wrong briefly if the server is writing the file, so the read is retried.
        for attempt in 0..<5 {
            if attempt > 0 { await time.sleep(until: min(deadline, time.now + .milliseconds(10))) }
            let directory = dataDirectory
            let result = await offPool(by: deadline) { () -> Result<ControlData, ControlFile.ParseError> in
                Self.readBlocking(directory)
            }
            switch result {
            case .success(let data): return data
            case .failure(.unknownVersion): return try await readWithPgControldata(by: deadline)
            case .failure(.file(let text)): throw ControlDataError(text)
            case .failure(.wrongChecksum): reason = "incorrect checksum in control file \"\(path)\""
            case .failure(.malformed): reason = "control file \"\(path)\" is truncated or contains invalid values"
            case nil: throw ControlDataError(reason)
            }
        }
        // The file might have the layout of another architecture, so pg_controldata is tried.
        do throws(ControlDataError) { return try await readWithPgControldata(by: deadline) } catch {
            throw ControlDataError("\(reason); \(error)")
        }
    }

    /// Parses the control file directly. This call blocks.
    private static func readBlocking(_ directory: FilePath) -> Result<ControlData, ControlFile.ParseError> {
        do throws(FileError) {
            let found = ControlFile.parse(try FileReading.bytes(directory.appending("global/pg_control"), limit: 16384))
            return found.map { correctingState(of: $0, in: directory) }
        } catch {
            return .failure(.file(error.description))
        }
    }

    /// Corrects the states that do not describe the data. This call blocks.
    ///
    /// - A copy that has never been started still shows the state of the source server. That applies to a base backup, and
    ///   to a replica that has linked its files into an upgraded cluster.
    /// - A fast shutdown during a primary's crash recovery leaves "shut down in recovery", without a minimum recovery point.
    ///   pg_rewind accepts that state, and ignores all changes after the last checkpoint.
    private static func correctingState(of control: ControlData, in directory: FilePath) -> ControlData {
        func has(_ name: String) -> Bool { FileReading.exists(directory.appending(name)) }
        var copy = control
        if control.state == .inProduction, has("backup_label"), !has("postmaster.pid") {
            copy.state = .startingUp
        } else if control.state == .shutDown, !has("postmaster.opts"), has("standby.signal"),
            UnconfirmedCloneMarker.exists(in: directory)
        {
            copy.state = .shutDownInRecovery
            (copy.minimumRecoveryEnd, copy.minimumRecoveryTimeline) = (control.checkpoint, control.timeline)
        } else if control.state == .shutDownInRecovery, control.minimumRecoveryEnd ?? .zero == .zero,
            !has("backup_label"), hasWALAfterCheckpoint(control, in: directory)
        {
            copy.state = .inCrashRecovery
        }
        return copy
    }

    /// Reads at most two WAL records. This call blocks.
    private static func hasWALAfterCheckpoint(_ control: ControlData, in directory: FilePath) -> Bool {
        guard let checkpoint = control.checkpoint, let timeline = control.timeline,
            let wal = try? WALDirectory(directory.appending("pg_wal"), timelines: [timeline])
        else { return false }
        var reader = WALReader(wal.header, wal, from: checkpoint)
        return reader.next() != nil && reader.next() != nil
    }

    /// Returns the name of the WAL segment that contains the redo point of the last checkpoint.
    func lastCheckpointSegment(by deadline: Moment) async -> String? {
        try? await pgControldataOutput(by: deadline).first { $0.label == "Latest checkpoint's REDO WAL file" }?.value
    }

    /// Returns all labels and values that pg_controldata prints, in order (HA-082).
    package func pgControldataOutput(environment: [String: String] = [:], by deadline: Moment)
        async throws(ControlDataError) -> [(
            label: String, value: String
        )]
    {
        let result: ProgramResult
        do throws(ProgramError) {
            result = try await binaries.run(
                .controlData, [dataDirectory.string], environment: environment, english: true, by: deadline)
        } catch { throw ControlDataError(error.description) }
        guard result.isSuccess else { throw ControlDataError("pg_controldata failed: \(result.errorSummary)") }
        // pg_controldata prints the values despite a wrong checksum, but PostgreSQL refuses to start.
        if (result.output + result.errorOutput).contains("CRC checksum does not match") {
            throw ControlDataError(
                "pg_controldata reports an incorrect checksum in control file \"\(dataDirectory)/global/pg_control\"")
        }
        return result.output.split(whereSeparator: \.isNewline).compactMap { line -> (String, String)? in
            let parts = line.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            guard parts.count == 2 else { return nil }
            return (String(parts[0]), parts[1].trimmed)
        }
    }

    private func readWithPgControldata(by deadline: Moment) async throws(ControlDataError) -> ControlData {
        let lines = Dictionary(
            try await pgControldataOutput(by: deadline).map { ($0.label, $0.value) }, uniquingKeysWith: { $1 })
        guard let data = ControlData(controlDataLines: lines) else {
            throw ControlDataError(
                "could not parse the output of pg_controldata: missing system identifier or unknown cluster state")
        }
        let directory = dataDirectory
        guard let corrected = await offPool(by: deadline, { Self.correctingState(of: data, in: directory) }) else {
            throw ControlDataError("timed out reading data directory \"\(dataDirectory)\"")
        }
        return corrected
    }

    private enum DirectoryContents: Sendable {
        /// The directory contains a PostgreSQL cluster with a valid control file. Detecting this common case needs only
        /// one disk access.
        case cluster(ControlData)
        case empty, otherFiles
        case inaccessible(String)
    }

    /// Classifies the directory. Hidden files and `lost+found` are ignored, because a new volume has them. The remains
    /// of an interrupted clone also count as empty.
    private static func classify(_ directory: FilePath) -> DirectoryContents {
        if IncompleteDataDirectory.isAbandoned(directory) { return .empty }
        if DeltaRestoreTarget.isUnfinished(directory) { return .inaccessible("a backup is being restored into it") }
        if case .success(let data) = readBlocking(directory) { return .cluster(data) }
        do throws(FileError) {
            let file = directory.appending("global/pg_control")
            if try FileReading.kind(file) == .file {
                return readError(for: file).map { .inaccessible($0) } ?? .otherFiles
            }
            let names = try FileReading.entryNames(in: directory)
            return names.allSatisfy { $0.hasPrefix(".") || $0 == "lost+found" } ? .empty : .otherFiles
        } catch {
            return error.cause == .system(.notFound) ? .empty : .inaccessible(error.description)
        }
    }

    /// Returns the error that prevents reading the file, or nil if the file is readable or missing. This distinguishes
    /// a control file with the wrong owner or mode from a damaged one, which would require reinitializing the member.
    /// This call blocks.
    private static func readError(for file: FilePath) -> String? {
        do throws(FileError) {
            _ = try FileReading.readRange(of: file, from: 0, count: 1)
            return nil
        } catch { return error.isNotFound ? nil : error.description }
    }
}

extension ControlData {
    /// Parses pg_controldata output with English labels.
    init?(controlDataLines lines: [String: String]) {
        guard let identifier = lines["Database system identifier"].flatMap(SystemIdentifier.init),
            let state = lines["Database cluster state"].flatMap(ControlState.init(rawValue:))
        else { return nil }
        func timeline(_ label: String) -> Timeline? {
            lines[label].flatMap { Int64($0) }.flatMap { Timeline(number: $0) }
        }
        let hints = lines["wal_log_hints setting"] ?? "off"
        let checksums = lines["Data page checksum version"] ?? "0"
        self.init(
            systemIdentifier: identifier, state: state, timeline: timeline("Latest checkpoint's TimeLineID"),
            checkpoint: lines["Latest checkpoint location"].flatMap { LSN($0) },
            minimumRecoveryEnd: lines["Minimum recovery ending location"].flatMap { LSN($0) },
            minimumRecoveryTimeline: timeline("Min recovery ending loc's timeline"),
            allowsRewind: hints == "on" || checksums != "0")
        backupStart = lines["Backup start location"].flatMap { LSN($0) }.flatMap { $0 == .zero ? nil : $0 }
    }
}
