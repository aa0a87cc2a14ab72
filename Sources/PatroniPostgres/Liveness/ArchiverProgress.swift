// Detects from pg_wal that the archiver fails or hangs.

import PatroniPlatform
import PatroniSupport
import Synchronization
import SystemPackage

/// It needs no query, because `pg_stat_archiver` can block a session before PostgreSQL 15, and does not show a hung command.
final class ArchiverProgress: Sendable {
    private struct State {
        /// The oldest segment that is waiting, and when it was first seen as the oldest.
        var oldest: (name: String, since: Moment)?
        var isStalled = false
        /// Nil while a sample is being taken.
        var nextSample: Moment? = Moment(nanoseconds: 0)
    }

    private static let timeout = Duration.seconds(10)

    private let statusDirectory: FilePath
    private let time: any TimeSource
    private let state = Mutex(State())

    init(statusDirectory: FilePath, time: any TimeSource) {
        (self.statusDirectory, self.time) = (statusDirectory, time)
    }

    /// Returns the result of the last sample without waiting, and starts the next one if it is due.
    func isStalled() -> Bool {
        state.withLock { state in
            if let due = state.nextSample, due <= time.now {
                state.nextSample = nil
                Task { await sample(at: time.now) }
            }
            return state.isStalled
        }
    }

    func sample(at now: Moment) async {
        let name = await offPool { [statusDirectory] in
            (try? FileReading.entryNames(in: statusDirectory))?.filter {
                $0.hasSuffix(".ready") && OfflineWALArchiver.isSegmentFileName(String($0.dropLast(6)))
            }.min()
        }
        state.withLock { state in
            if state.oldest?.name != name { state.oldest = name.map { ($0, now) } }
            state.isStalled = state.oldest.map { now - $0.since >= Self.timeout } ?? false
            state.nextSample = now + .seconds(2)
        }
    }
}
