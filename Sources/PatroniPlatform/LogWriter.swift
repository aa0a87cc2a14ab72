// Writes log lines to standard error or a file through a bounded queue and a background thread (HA-344, HA-346).

import Glibc
import PatroniSupport
import Synchronization
import SystemPackage

/// The destination of log lines.
struct LogTarget: Sendable, Equatable {
    /// The directory of the log file, or nil for standard error.
    var directory: FilePath?
    /// The maximum size of the log file in bytes. The file is rotated before it would reach this size.
    var maximumFileSize = 25_000_000
    /// The number of rotated files to keep.
    var rotatedFileCount = 4
    var fileMode: Int?

    var path: FilePath? { directory.map { $0.appending("patroni.log") } }
}

/// The numbers of log lines that are queued or were dropped because the disk or the reader of the log is slow.
package struct LogBacklog: Sendable, Hashable {
    package var queuedLineCount = 0
    /// The number of lines dropped since the last successful write.
    package var droppedLineCount = 0

    package init(queuedLineCount: Int = 0, droppedLineCount: Int = 0) {
        self.queuedLineCount = queuedLineCount
        self.droppedLineCount = droppedLineCount
    }
}

/// Accepts lines from any thread without waiting for the disk or for the reader of standard error.
final class LogWriter: Sendable {
    private struct State {
        var lines: [String] = []
        var target = LogTarget()
        var hasTargetChanged = false
        var maximumQueuedLines = 1000
        var droppedLineCount = 0
        /// Whether a thread is writing the queued lines.
        var isWriting = false
    }

    private let state = Mutex(State())
    /// The output, which only one thread uses at a time.
    private let sink = Mutex(LogSink())

    func configure(target: LogTarget, limit: Int) {
        state.withLock { state in
            state.maximumQueuedLines = limit
            if state.target != target {
                state.target = target
                state.hasTargetChanged = true
            }
        }
    }

    var backlog: LogBacklog {
        state.withLock { LogBacklog(queuedLineCount: $0.lines.count, droppedLineCount: $0.droppedLineCount) }
    }

    /// Queues a line, or counts it as lost if the queue is full (CFG-059).
    func write(_ line: String) {
        let needsThread = state.withLock { state -> Bool in
            if state.lines.count >= state.maximumQueuedLines {
                state.droppedLineCount += 1
            } else {
                state.lines.append(line)
            }
            defer { state.isWriting = true }
            return !state.isWriting
        }
        if needsThread { BlockingThreadPool.shared.run { self.drain() } }
    }

    /// Waits until all queued lines are written or the deadline passes.
    func flush(by deadline: Moment) {
        while SystemClock().now < deadline {
            if state.withLock({ !$0.isWriting }) { return }
            DedicatedThread.pause(.milliseconds(1))
        }
    }

    private func drain() {
        while true {
            let (lines, target, lost) = state.withLock { state -> ([String], LogTarget?, Int) in
                defer {
                    state.lines = []
                    state.droppedLineCount = 0
                    state.hasTargetChanged = false
                }
                if state.lines.isEmpty { state.isWriting = false }
                return (state.lines, state.hasTargetChanged ? state.target : nil, state.droppedLineCount)
            }
            sink.withLock { sink in
                if let target { sink.open(target) }
                for line in lines { sink.write(line) }
                if lost > 0 {
                    sink.write("dropped \(lost) log messages: they were produced faster than they could be written")
                }
            }
            if lines.isEmpty { return }
        }
    }
}

/// The open log file or standard error.
private final class LogSink {
    private var target = LogTarget()
    private var descriptor = STDERR_FILENO
    private var size = 0

    func open(_ target: LogTarget) {
        close()
        self.target = target
        reopen()
    }

    private func close() {
        if descriptor != STDERR_FILENO { Glibc.close(descriptor) }
        descriptor = STDERR_FILENO
    }

    private func reopen() {
        guard let path = target.path else { return }
        let opened = Glibc.open(path.string, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o640)
        guard opened >= 0 else {
            writeToDescriptor(
                "could not open log file \"\(path)\": \(String(cString: strerror(errno))); logging to standard error\n")
            return
        }
        descriptor = opened
        var info = stat()
        size = fstat(opened, &info) == 0 ? Int(info.st_size) : 0
        // The path can be a link to a device, such as /dev/stdout.
        if info.st_mode & S_IFMT == S_IFREG {
            fchmod(opened, target.fileMode.map { mode_t($0) } ?? info.st_mode & 0o770)
        }
    }

    func write(_ line: String) {
        let text = line + "\n"
        if descriptor != STDERR_FILENO {
            let length = text.utf8.count
            if size > 0, size + length >= target.maximumFileSize { rotate() }
            size += length
        }
        writeToDescriptor(text)
    }

    /// Renames `patroni.log` to `patroni.log.1`, and so on. The oldest file is removed.
    private func rotate() {
        guard let path = target.path else { return }
        close()
        if target.rotatedFileCount == 0 {
            unlink(path.string)
        } else {
            // Find the first unused suffix number, so that the loop below renames only files that exist, even if
            // `rotatedFileCount` is large.
            var free = 1
            while free < target.rotatedFileCount, access("\(path).\(free)", F_OK) == 0 { free += 1 }
            for number in stride(from: free - 1, to: 0, by: -1) {
                rename("\(path).\(number)", "\(path).\(number + 1)")
            }
            rename(path.string, "\(path).1")
        }
        reopen()
    }

    /// Writes a line with a single system call, so that lines from several processes do not interleave.
    private func writeToDescriptor(_ text: String) {
        var bytes = Array(text.utf8)[...]
        while !bytes.isEmpty {
            let count = bytes.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0 {
                if errno == EINTR { continue }
                if errno == EAGAIN {
                    // EAGAIN means that another process has made the shared standard error non-blocking. Wait until it
                    // is writable, then retry.
                    var entry = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                    poll(&entry, 1, 1000)
                    continue
                }
                return
            }
            bytes = bytes.dropFirst(count)
        }
    }
}
