// Decodes the row changes in one directory of preserved diverged WAL. The agent runs this code only in a child process.

import Glibc
import PatroniClusterModel
import PatroniPlatform
import PatroniPostgres
import PatroniWAL
import SystemPackage

enum DivergedWALDecoder {
    /// Decodes the WAL in `directory` and passes the resulting events to `emit`. Failures are reported as
    /// `missingChanges` events, and the last event is always `end`. This call blocks.
    static func decode(_ directory: FilePath, emit: @escaping (LostTransactionStreamEvent) -> Void) {
        do { try decodeRecords(in: directory, emit: emit) } catch {
            emit(.missingChanges("could not decode the WAL in \"\(directory)\": \(error)"))
        }
        emit(.end)
    }

    private static func decodeRecords(in directory: FilePath, emit: @escaping (LostTransactionStreamEvent) -> Void)
        throws
    {
        guard let divergedWAL = LostWALRepository.readMetadata(in: directory),
            let begin = divergedWAL.preservedStartLSN,
            let end = divergedWAL.endLSN
        else {
            return emit(.missingChanges("could not read \"\(directory)/\(LostWALRepository.metadataFileName)\""))
        }
        let wal = try WALDirectory(directory, timelines: divergedWAL.timelines)
        var reader = WALReader(wal.header, wal, firstAfter: begin) ?? WALReader(wal.header, wal, from: begin)
        var decoder = ChangeDecoder(
            try CatalogSnapshotFiles(in: directory).catalog, reader.format, forkLSN: divergedWAL.forkLSN,
            storage: SpoolFile(in: directory),
            emit: emit)
        var (endsWithShutdown, isDamaged, count) = (false, false, 0)
        while reader.position < end {
            count += 1
            if count % 256 == 0 { emit(.keepAlive) }
            if let record = reader.next() {
                endsWithShutdown = record.isShutdownCheckpoint
                try decoder.process(record)
                continue
            }
            if !isDamaged {
                decoder.reportMissingOrUnsupportedWAL(
                    "the saved WAL is corrupt or truncated at \(reader.position) (expected end: \(end))")
            }
            isDamaged = true
            if !reader.skipGap(before: end) { break }
        }
        decoder.finish()
        if divergedWAL.isReadToEnd == nil, !endsWithShutdown {
            emit(
                .missingChanges(
                    """
                    the saved WAL might be incomplete: it was saved by an older version of patroni-swift, which did \
                    not check for missing WAL
                    """))
        }
    }
}

/// An unlinked temporary file that is created on first use.
private final class SpoolFile: SpoolStorage {
    private let directory: FilePath
    private var descriptor: Int32 = -1

    init(in directory: FilePath) { self.directory = directory }

    deinit { if descriptor >= 0 { close(descriptor) } }

    func append(_ bytes: [UInt8]) throws(SpoolError) {
        // Leave 5% of the volume free, because PostgreSQL usually shares the volume and must not run out of space.
        if let space = try? FileSystemSpace.at(directory),
            space.availableBytes < UInt64(bytes.count) + space.totalBytes / 20
        {
            throw SpoolError(
                "not enough disk space for a temporary file to decode the WAL: less than 5% of the volume is free")
        }
        if descriptor < 0 {
            var template = Array(directory.appending("spool.XXXXXX").string.utf8CString)
            descriptor = mkstemp(&template)
            guard descriptor >= 0 else { throw SpoolError("could not create a temporary file: \(Errno.last)") }
            unlink(template)
        }
        do throws(FileError) { try DurableFile.append(bytes[...], to: descriptor, "a temporary file") } catch {
            throw SpoolError(error.description)
        }
    }

    func read(from offset: Int, count: Int) throws(SpoolError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        guard pread(descriptor, &bytes, count, off_t(offset)) == count else {
            throw SpoolError("could not read a temporary file: \(Errno.last)")
        }
        return bytes
    }
}
