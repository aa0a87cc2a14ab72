// Finds recent errors in PostgreSQL's log that no query can detect.

import Glibc
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import Synchronization
import SystemPackage

/// Reads each part of the log at most once. Log lines have no fixed format for their time, so the age of a line is
/// derived from the size of the file. All methods block.
final class LogErrorMonitor: Sendable {
    private struct Mark {
        var size: Int
        var at: Moment
    }

    private struct State {
        var path: FilePath?
        var marks: [Mark] = []
        var scannedSize = 0
        var findings: [ProblemCode: (problem: ClusterProblem, at: Moment)] = [:]
    }

    static let corruptionSubject = "corruption"
    /// A first check covers one to two of these intervals, and an error is then reported for two more.
    private static let interval = Duration.seconds(30)
    private static let maximumBytes = 1 << 25
    private static let maximumErrors = 5000

    private let state = Mutex(State())

    /// Discards the errors that were logged so far.
    func reset() { state.withLock { $0 = State() } }

    /// Records the size of a running server's log.
    func mark(_ file: ServerLogFile, at now: Moment) {
        let size = file.size
        state.withLock { state in
            if state.path != file.path || size < state.marks.last?.size ?? 0 {
                // A rotated file is new, so none of it is too old.
                let start = state.path == nil ? size : 0
                (state.path, state.marks, state.scannedSize) = (file.path, [Mark(size: start, at: now)], start)
            } else if let last = state.marks.last, now - last.at >= Self.interval {
                state.marks = [last, Mark(size: size, at: now)]
            }
        }
    }

    /// Returns the problems of about the last minute, and why the log could not be checked completely.
    func check(_ file: ServerLogFile, at now: Moment, classify: (ServerLogText.Message) -> ClusterProblem?)
        -> (problems: [ClusterProblem], obstacle: String?)
    {
        guard file.isRegularFile else { return ([], "logging_collector is off") }
        mark(file, at: now)
        let (oldest, size) = (state.withLock { max($0.scannedSize, $0.marks.first?.size ?? 0) }, file.size)
        let start = max(oldest, size - Self.maximumBytes)
        guard
            let bytes = start < size ? try? FileReading.readRange(of: file.path, from: start, count: size - start) : []
        else { return ([], "the agent cannot read the log file") }
        // The last line might be incomplete.
        let length = bytes.lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0
        let starts = Self.startsOfErrors(in: bytes[..<length])
        var found: [ProblemCode: ClusterProblem] = [:]
        for offset in starts.suffix(Self.maximumErrors) {
            // The details follow in the next lines, or within a quoted field.
            let lines = bytes[offset..<min(length, offset + 2048)].split(separator: UInt8(ascii: "\n"), maxSplits: 3)
            let text = lines.prefix(3).map { String(decoding: $0, as: UTF8.self) }.joined(separator: "\n")
            if let problem = ServerLogText(text, format: file.format).messages.first.flatMap(classify) {
                found[problem.code] = problem
            }
        }
        let problems = state.withLock { state in
            if state.path == file.path { state.scannedSize = max(state.scannedSize, start + length) }
            state.findings = state.findings.filter { now - $0.value.at < Self.interval * 2 }
            for (code, problem) in found { state.findings[code] = (problem, now) }
            return state.findings.values.map(\.problem).sorted { $0.code.rawValue > $1.code.rawValue }
        }
        return (problems, start > oldest || starts.count > Self.maximumErrors ? "the log grows too fast" : nil)
    }

    /// Returns the offsets of the lines that contain the severity of an error, in any installed language.
    private static func startsOfErrors(in bytes: ArraySlice<UInt8>) -> [Int] {
        if bytes.isEmpty { return [] }
        // The search ends at a null byte, so a hole that an external rotation has left must not contain one.
        let text = bytes.map { CChar(bitPattern: $0 == 0 ? 1 : $0) } + [0]
        var starts: Set<Int> = []
        text.withUnsafeBufferPointer { buffer in
            guard let base = buffer.baseAddress else { return }
            for word in MessageAllowlist.errorSeverities {
                var position = base
                while let match = strstr(position, word) {
                    var start = UnsafePointer(match) - base
                    while start > 0, bytes[start - 1] != UInt8(ascii: "\n") { start -= 1 }
                    starts.insert(start)
                    position = UnsafePointer(strchr(match, Int32(UInt8(ascii: "\n"))) ?? match + 1)
                }
            }
        }
        return starts.sorted()
    }
}
