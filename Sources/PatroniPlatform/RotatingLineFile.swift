// A size-limited file of lines that is written on a background thread, so that callers never wait for the disk.

import Glibc
import PatroniSupport
import Synchronization
import SystemPackage

/// A thread-safe, append-only text file that is rotated when it reaches `maximumFileSize` bytes. One rotated file is
/// kept. Lines that cannot be written are dropped. If several writes fail in a row, only the first failure is reported
/// to the error handler.
package final class RotatingLineFile: Sendable {
    /// The path and the maximum size of one file.
    package struct Destination: Sendable, Hashable {
        package var path: FilePath
        package var maximumFileSize: Int

        package init(path: FilePath, maximumFileSize: Int) {
            self.path = path
            self.maximumFileSize = maximumFileSize
        }
    }

    /// A closure that produces a line on the writer thread, or nil to write nothing.
    package typealias LineProducer = @Sendable () -> String?

    private struct State {
        var lines: [LineProducer] = []
        var destination: Destination?
        var droppedCount = 0
        /// Whether a thread is writing the queued lines.
        var isWriting = false
    }

    private let state: Mutex<State>
    /// The open file, which only one thread uses at a time.
    private let file = Mutex(OpenLineFile())
    private let maximumQueuedLines: Int
    /// Called on the writer thread when a write fails. It is not called again until a write has succeeded.
    private let onError: @Sendable (String) -> Void

    /// Creates a file that queues at most `maximumQueuedLines` lines. If the destination is nil, lines are dropped.
    package init(_ place: Destination?, maximumQueuedLines: Int = 256, onError: @escaping @Sendable (String) -> Void) {
        state = Mutex(State(destination: place))
        self.maximumQueuedLines = maximumQueuedLines
        self.onError = onError
    }

    /// Changes the destination for subsequent writes.
    package func setDestination(_ place: Destination?) { state.withLock { $0.destination = place } }

    /// Queues a line. The line is dropped if the queue is full or there is no destination.
    package func write(_ line: @escaping LineProducer) {
        let needsThread = state.withLock { state in
            guard state.destination != nil else { return false }
            guard state.lines.count < maximumQueuedLines else {
                state.droppedCount += 1
                return false
            }
            state.lines.append(line)
            defer { state.isWriting = true }
            return !state.isWriting
        }
        if needsThread { BlockingThreadPool.shared.run { self.drain() } }
    }

    /// Waits until all queued lines are written or the deadline passes.
    package func flush(by deadline: Moment) {
        while SystemClock().now < deadline {
            if state.withLock({ !$0.isWriting }) { return }
            DedicatedThread.pause(.milliseconds(1))
        }
    }

    private func drain() {
        while let (lines, place, lost) = takeQueuedLines() {
            // Call the line-producing closures outside the lock, because they can be slow and can themselves write to
            // this file.
            let texts = lines.compactMap { $0() }
            let problem = file.withLock { file in
                var problem: String?
                for text in texts {
                    do throws(FileError) { try file.append(text, place) } catch { problem = problem ?? "\(error)" }
                }
                if lost > 0 {
                    problem = problem ?? "dropped \(lost) lines: they were produced faster than they could be written"
                }
                defer { file.hasReportedError = problem != nil }
                return file.hasReportedError ? nil : problem
            }
            if let problem { onError(problem) }
        }
    }

    private func takeQueuedLines() -> ([LineProducer], Destination, Int)? {
        state.withLock { state in
            guard let place = state.destination, !state.lines.isEmpty else {
                state.lines = []
                state.isWriting = false
                return nil
            }
            defer {
                state.lines = []
                state.droppedCount = 0
            }
            return (state.lines, place, state.droppedCount)
        }
    }
}

/// The descriptor and state of the current file.
private final class OpenLineFile {
    /// Whether the previous write failed and has been reported.
    var hasReportedError = false
    private var destination: RotatingLineFile.Destination?
    private var descriptor: Int32 = -1
    private var size = 0
    /// Whether the file ends in the middle of a line because of a crash or a full disk.
    private var endsWithPartialLine = false

    func append(_ line: String, _ place: RotatingLineFile.Destination) throws(FileError) {
        if place.path != self.destination?.path || !isOpenFileStillAtPath { close() }
        self.destination = place
        if descriptor < 0 { try open(place.path) }
        let bytes = Array(((endsWithPartialLine ? "\n" : "") + line + "\n").utf8)
        if size > 0, size + bytes.count > place.maximumFileSize {
            try rotate(place.path)
        }
        try write(bytes, place.path)
    }

    private func close() {
        if descriptor >= 0 { Glibc.close(descriptor) }
        descriptor = -1
    }

    /// Whether the path still refers to the open file, which is false after a rename or removal.
    private var isOpenFileStillAtPath: Bool {
        var (open, named) = (stat(), stat())
        guard descriptor >= 0, let path = destination?.path, fstat(descriptor, &open) == 0,
            stat(path.string, &named) == 0
        else {
            return false
        }
        return open.st_ino == named.st_ino && open.st_dev == named.st_dev
    }

    private func open(_ path: FilePath) throws(FileError) {
        let opened = Glibc.open(path.string, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0o600)
        guard opened >= 0 else { throw FileError("open", path, .last) }
        var info = stat()
        guard fstat(opened, &info) == 0, info.st_mode & S_IFMT == S_IFREG else {
            Glibc.close(opened)
            throw FileError("write", path, Errno(EINVAL))
        }
        descriptor = opened
        size = Int(info.st_size)
        var last: UInt8 = 0
        endsWithPartialLine =
            size > 0 && pread(descriptor, &last, 1, off_t(size - 1)) == 1 && last != UInt8(ascii: "\n")
    }

    /// Renames the file with the suffix `.1`, replacing the previous rotated file, and opens a new one.
    private func rotate(_ path: FilePath) throws(FileError) {
        close()
        guard rename(path.string, path.appendingSuffix(".1").string) == 0 else {
            throw FileError("rename", path, .last)
        }
        try open(path)
    }

    private func write(_ bytes: [UInt8], _ path: FilePath) throws(FileError) {
        var written = 0
        while written < bytes.count {
            let count = bytes[written...].withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else {
                let error = FileError("write", path, .last)
                size += written
                endsWithPartialLine = endsWithPartialLine || written > 0
                throw error
            }
            written += count
        }
        size += written
        endsWithPartialLine = false
    }
}
