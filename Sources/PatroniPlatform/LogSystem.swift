// A swift-log backend that logs like Patroni, with one format and per-logger levels that can change at run time
// (CFG-053 to CFG-065).

import Glibc
import Logging
import PatroniSupport
import Synchronization
import SystemPackage

/// The logging configuration.
package struct LogOptions: Sendable, Equatable {
    /// The root level: DEBUG, INFO, WARNING, ERROR or CRITICAL.
    package var level = "DEBUG"
    /// The levels of individual loggers. The level of `a.b` also applies to `a.b.c`.
    package var levelsByLogger: [String: String] = [:]
    package var format = "%(asctime)s %(levelname)s: %(message)s"
    package var dateFormat: String?
    /// The fields of JSON log lines, or nil to write plain text in `format`.
    package var jsonFields: LogFields?
    /// The directory of the log file, or nil to log to standard error.
    package var directory: FilePath?
    package var maximumFileSize = 25_000_000
    package var rotatedFileCount = 4
    package var fileMode: Int?
    package var maximumQueueSize = 1000

    package init() {}

    fileprivate var formatter: @Sendable (LogRecord) -> String {
        guard let jsonFields else { return LogFormat(format, dateFormat: dateFormat).line }
        return { [dateFormat] in jsonFields.line($0, dateFormat: dateFormat) }
    }
}

/// The process-wide log.
package enum LogSystem {
    private static let shared = SharedLog()

    /// Installs this logging backend for the whole process. Call it once, before any logging. By default, messages of
    /// all levels are logged until ``configure(_:)`` sets a level (CFG-054).
    package static func bootstrap(_ options: LogOptions = LogOptions()) {
        configure(options)
        LoggingSystem.bootstrap { label in PatroniLogHandler(label: label, log: shared) }
        atexit { LogSystem.flush(within: .seconds(2)) }
    }

    /// Applies new options. Lines that are already queued keep their format.
    package static func configure(_ options: LogOptions) { shared.configure(options) }

    /// At least the last 2000 lines, for a bug report. The journal that has them might not be readable.
    package static var recentLines: [String] { shared.recentLines.withLock { $0 } }

    package static var backlog: LogBacklog { shared.writer.backlog }

    /// Waits until the queued lines are written. This runs automatically when the process calls `exit`.
    package static func flush(within limit: Duration) { shared.writer.flush(by: SystemClock().now + limit) }

}

/// The state that all log handlers share.
final class SharedLog: Sendable {
    struct State {
        var rootLevel = Logger.Level.debug
        var levelsByLogger: [String: Logger.Level] = [:]
        var format: @Sendable (LogRecord) -> String = LogFormat(LogOptions().format).line
    }

    let writer = LogWriter()
    let recentLines = Mutex<[String]>([])
    private let state = Mutex(State())

    func configure(_ options: LogOptions) {
        var target = LogTarget(directory: options.directory)
        target.maximumFileSize = options.maximumFileSize
        target.rotatedFileCount = options.rotatedFileCount
        target.fileMode = options.fileMode
        writer.configure(target: target, limit: max(1, options.maximumQueueSize))
        state.withLock { state in
            state.rootLevel = Self.level(options.level) ?? .info
            state.levelsByLogger = options.levelsByLogger.compactMapValues(Self.level)
            state.format = options.formatter
        }
    }

    private static func level(_ name: String) -> Logger.Level? {
        switch name.uppercased() {
        case "DEBUG", "NOTSET": .debug
        case "INFO": .info
        case "WARN", "WARNING": .warning
        case "ERROR": .error
        case "FATAL", "CRITICAL": .critical
        default: nil
        }
    }

    /// Returns the level of the logger or of its nearest configured ancestor.
    func level(of label: String) -> Logger.Level {
        state.withLock { state in
            if state.levelsByLogger.isEmpty { return state.rootLevel }
            var name = Substring(label)
            while true {
                if let level = state.levelsByLogger[String(name)] { return level }
                guard let dot = name.lastIndex(of: ".") else { return state.rootLevel }
                name = name[..<dot]
            }
        }
    }

    func write(_ record: LogRecord) {
        let format = state.withLock { $0.format }
        let line = format(record)
        writer.write(line)
        recentLines.withLock { lines in
            if lines.count >= 2500 { lines.removeFirst(500) }
            lines.append(line.utf8.count > 4096 ? String(line.prefix(4096)) : line)
        }
    }
}

/// The handler for one logger.
struct PatroniLogHandler: LogHandler {
    let label: String
    let log: SharedLog
    var metadata: Logger.Metadata = [:]
    var metadataProvider: Logger.MetadataProvider?
    /// A level set on the logger itself, which overrides the configuration.
    var levelOverride: Logger.Level?

    var logLevel: Logger.Level {
        get { levelOverride ?? log.level(of: label) }
        set { levelOverride = newValue }
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        var text = event.message.description
        if let error = event.error { text += ": \(error)" }
        let all = metadata.merging(event.metadata ?? [:]) { $1 }
        for (key, value) in all.sorted(by: { $0.key < $1.key }) { text += " \(key)=\(value)" }
        log.write(
            LogRecord(
                time: SystemClock().wallTime, level: event.level, logger: label, file: event.file, line: event.line,
                function: event.function, thread: UInt(pthread_self()), message: Redaction.redactText(text)))
    }
}
