// The log: Python's format, levels by name, files that rotate, a queue that never blocks.
// Facts: CFG-056, CFG-057, CFG-062, CFG-063, CFG-064, HA-347, HA-368, API-088, API-089.

import Glibc
import Logging
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniPlatform

@Suite struct LogTests {
    static func record(_ message: String = "hello") -> LogRecord {
        LogRecord(
            time: WallTime(microseconds: 1_792_472_400_123_456), level: .warning, logger: "patroni.ha",
            file: "PatroniAgent/Loop.swift", line: 42, function: "turn(_:)", thread: 7, message: message)
    }

    @Test func `a message cannot forge a log entry or control the terminal`() {
        let line = LogFormat("%(levelname)s: %(message)s").line(Self.record("a\r\nINFO: b\u{1B}[2J\n  c"))
        #expect(line == "WARNING: a\\u000d\n\tINFO: b\\u001b[2J\n  c")
    }

    @Test(arguments: [
        ("%(levelname)s: %(message)s", "WARNING: hello"),
        ("%(levelname)-8s|%(levelname)8s|", "WARNING | WARNING|"),
        ("[%(pathname)s:%(lineno)d - %(funcName)s]", "[PatroniAgent/Loop.swift:42 - turn]"),
        ("%(name)s %(module)s %(filename)s %(thread)d %(lineno)05d", "patroni.ha Loop Loop.swift 7 00042"),
        ("%(levelname).4s %(levelno)s", "WARN 30"),
        ("100%% %d %(unknown)s|%(x", "100% %d |%(x"),
        ("%(created).3f", "1792472400.123"),
    ])
    func `a line follows Python's format`(format: String, line: String) {
        #expect(LogFormat(format).line(Self.record()) == line)
    }

    @Test func `the time is 23 characters, so that the level begins in column 24`() {
        let line = LogFormat("%(asctime)s %(levelname)s [%(pathname)s]").line(Self.record())
        #expect(line.wholeMatch(of: #/\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,123 WARNING \[PatroniAgent/Loop\.swift\]/#) != nil)
        #expect(line.dropFirst(24).hasPrefix("WARNING"))
    }

    @Test func `a date format replaces the time without milliseconds`() {
        #expect(LogFormat("%(asctime)s", dateFormat: "day %d").line(Self.record()).hasPrefix("day "))
    }

    @Test func `a line of JSON has the fields that were asked for`() {
        let text = #"{"levelname": "WARNING", "text": "say \"hello\"", "lineno": 42, "nothing": null, "app": "db"}"#
        var fields = LogFields([.init("levelname"), .init("message", as: "text"), .init("lineno"), .init("nothing")])
        fields.constantFields = ["app": "db"]
        #expect(fields.line(Self.record(#"say "hello""#), dateFormat: nil) == text)
        #expect(
            LogFields(in: "%(asctime)s %(levelname)-8s: %(message)s").fields.map(\.pythonAttributeName) == [
                "asctime", "levelname", "message",
            ])
    }

    @Test func `levels go by the logger's name`() {
        var options = LogOptions()
        options.level = "WARNING"
        options.levelsByLogger = ["patroni.postgresql": "DEBUG"]
        for (label, level) in [
            ("patroni", Logger.Level.warning), ("patroni.postgresql", .debug),
            ("patroni.postgresql.callback_executor", .debug), ("patroni.postgresqlx", .warning),
        ] {
            #expect(LogSystem.handler(label: label, options: options).0.logLevel == level)
        }
    }

    @Test func `passwords in messages are masked`() throws {
        let files = try files(lines: 1, text: #"from sslpassword=o\'pen port"#) { _ in }
        #expect(files == ["patroni.log": "from sslpassword=*** port 0\n"])
    }

    /// Logs `lines` lines into a fresh directory and returns its files.
    private func files(lines: Int, text: String = "line", _ change: (inout LogOptions) -> Void) throws -> [String:
        String]
    {
        var template = Array("/tmp/patroni-log-XXXXXX".utf8CString)
        let directory = String(cString: try #require(mkdtemp(&template)))
        var options = LogOptions()
        options.format = "%(message)s"
        options.directory = FilePath(directory)
        change(&options)
        let (handler, writer) = LogSystem.handler(label: "x", options: options)
        var logger = Logger(label: "x", factory: { _ in handler })
        logger.logLevel = .info
        for number in 0..<lines {
            logger.info("\(text) \(number)")
            if number % 50 == 49 { writer.flush(by: SystemClock().now + .seconds(100)) }
        }
        writer.flush(by: SystemClock().now + .seconds(100))
        var result: [String: String] = [:]
        for name in ["patroni.log"] + (1...9).map({ "patroni.log.\($0)" }) {
            let path = directory + "/" + name
            guard let file = fopen(path, "r") else { continue }
            var buffer = [UInt8](repeating: 0, count: 1 << 20)
            let count = fread(&buffer, 1, buffer.count, file)
            fclose(file)
            result[name] = String(decoding: buffer[..<count], as: UTF8.self)
            unlink(path)
        }
        rmdir(directory)
        return result
    }

    @Test(arguments: [(nil, 0o640), (0o604, 0o604)] as [(Int?, UInt32)])
    func `others cannot read the log unless its mode is set`(mode: Int?, expected: UInt32) throws {
        let directory = try TemporaryDirectory()
        let file = FilePath(directory.path + "/patroni.log")
        try AtomicFile.write(file, "", mode: 0o644)
        var options = LogOptions()
        (options.directory, options.fileMode) = (file.parent, mode)
        let (handler, writer) = LogSystem.handler(label: "x", options: options)
        Logger(label: "x", factory: { _ in handler }).error("line")
        writer.flush(by: SystemClock().now + .seconds(100))
        #expect(try FileOwnership.of(file)?.mode == expected)
        withExtendedLifetime(directory) {}
    }

    @Test func `lines arrive whole and in order`() throws {
        let files = try files(lines: 500) { _ in }
        #expect(files == ["patroni.log": (0..<500).map { "line \($0)\n" }.joined()])
    }

    @Test func `a file that is full makes room for the next`() throws {
        let files = try files(lines: 300) {
            $0.maximumFileSize = 500
            $0.rotatedFileCount = 2
        }
        #expect(files.keys.sorted() == ["patroni.log", "patroni.log.1", "patroni.log.2"])
        #expect(files.values.allSatisfy { $0.utf8.count < 500 })
        #expect(files["patroni.log"]?.hasSuffix("line 299\n") == true)
    }

    @Test func `rotation keeps every line if the number of files is unlimited`() throws {
        let files = try files(lines: 300) { ($0.maximumFileSize, $0.rotatedFileCount) = (500, .max) }
        let oldestFirst = files.sorted { $0.key > $1.key }.map(\.value)
        #expect(files.count > 3)
        #expect(oldestFirst.joined() == (0..<300).map { "line \($0)\n" }.joined())
    }

    /// A pipe in the place of the file: whoever opens it waits for a reader.
    @Test func `while nobody takes the lines they wait, and what is too much is counted`() throws {
        var template = Array("/tmp/patroni-log-XXXXXX".utf8CString)
        let directory = String(cString: try #require(mkdtemp(&template)))
        let path = directory + "/patroni.log"
        try #require(mkfifo(path, 0o600) == 0)
        var options = LogOptions()
        (options.directory, options.maximumQueueSize) = (FilePath(directory), 3)
        let (handler, writer) = LogSystem.handler(label: "x", options: options)
        let logger = Logger(label: "x", factory: { _ in handler })
        logger.error("the first is taken")
        while writer.backlog.queuedLineCount > 0 { DedicatedThread.pause(.milliseconds(1)) }
        for number in 1...5 { logger.error("line \(number)") }
        #expect(writer.backlog == LogBacklog(queuedLineCount: 3, droppedLineCount: 2))

        let reader = open(path, O_RDONLY)
        var text = ""
        while !text.contains("dropped 2 log messages") {
            var buffer = [UInt8](repeating: 0, count: 4096)
            let count = read(reader, &buffer, buffer.count)
            guard count > 0 else { break }
            text += String(decoding: buffer[..<count], as: UTF8.self)
        }
        #expect(text.contains("line 3") && !text.contains("line 4"))
        writer.flush(by: SystemClock().now + .seconds(100))
        #expect(writer.backlog == LogBacklog())
        close(reader)
        unlink(path)
        rmdir(directory)
    }
}

extension LogSystem {
    /// A logger outside of swift-log's bootstrap.
    fileprivate static func handler(label: String, options: LogOptions) -> (PatroniLogHandler, LogWriter) {
        let log = SharedLog()
        log.configure(options)
        return (PatroniLogHandler(label: label, log: log), log.writer)
    }
}
