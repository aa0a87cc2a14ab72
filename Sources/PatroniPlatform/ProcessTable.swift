// Reads process information from /proc.

import Glibc
import PatroniSupport
import SystemPackage

/// A process as described by `/proc/PID/stat`.
package struct ProcessEntry: Sendable, Hashable {
    package var pid: Int32
    /// The command name, which the kernel truncates to 15 bytes.
    package var name: String
    /// The state code, such as R, S, D, T or Z.
    package var state: Character
    package var parentPID: Int32
    package var sessionID: Int32
    /// The start time in clock ticks since boot. Together with the PID, it is unique until the next boot.
    package var startTicksSinceBoot: UInt64
    /// The CPU time used so far, in user and kernel mode.
    package var cpuTime: Duration

    /// Whether the process is neither a zombie nor dead.
    package var isAlive: Bool { state != "Z" && state != "X" && state != "x" }
    /// Whether the process is suspended by a signal until it receives SIGCONT.
    package var isSuspended: Bool { state == "T" }
}

/// The processes on this host.
package enum ProcessTable {
    private static let root: FilePath = "/proc"

    /// Returns nil if the process does not exist.
    package static func entry(_ pid: Int32) -> ProcessEntry? {
        pid > 0 ? read("stat", of: pid, limit: 4096).flatMap(parse) : nil
    }

    /// Returns all processes except zombies.
    package static func all() -> [ProcessEntry] {
        guard let names = try? FileReading.entryNames(in: root) else { return [] }
        return names.compactMap { Int32($0) }.compactMap(entry).filter(\.isAlive)
    }

    package static func children(of pid: Int32) -> [ProcessEntry] { all().filter { $0.parentPID == pid } }

    package static func processes(inSession session: Int32) -> [ProcessEntry] {
        all().filter { $0.sessionID == session }
    }

    /// Returns the children of a process recursively.
    package static func descendants(of pid: Int32) -> [ProcessEntry] {
        let everything = all()
        var found: [ProcessEntry] = []
        var parents: Set<Int32> = [pid]
        while !parents.isEmpty {
            let next = everything.filter { parents.contains($0.parentPID) }
            found += next
            parents = Set(next.map(\.pid))
        }
        return found
    }

    /// Returns the working directory, or nil if the process has exited or belongs to another user.
    package static func workingDirectory(of pid: Int32) -> FilePath? {
        FileReading.rawLinkTarget(at: "/proc/\(pid)/cwd").map { FilePath($0) }
    }

    /// Returns whether `path` denotes the same files for that process as for this one. In another mount namespace, such as a
    /// container's, it might not. Only then does this call access the file system, which can block.
    package static func sharesFiles(at path: FilePath, with pid: Int32) -> Bool {
        guard let namespace = FileReading.rawLinkTarget(at: "/proc/\(pid)/ns/mnt"),
            namespace != FileReading.rawLinkTarget(at: "/proc/self/ns/mnt")
        else { return true }
        // A directory that does not exist yet is on the file system of its nearest ancestor.
        let ancestors = sequence(first: path) { $0.components.isEmpty ? nil : $0.removingLastComponent() }
        guard let existing = ancestors.lazy.compactMap(FileReading.realPath).first else { return true }
        return FileReading.areSameFile(existing, FilePath("/proc/\(pid)/root").appending(existing.components))
    }

    /// Returns the path of the executable, or nil if the process has exited or belongs to another user.
    package static func executable(of pid: Int32) -> FilePath? {
        guard let path = FileReading.rawLinkTarget(at: "/proc/\(pid)/exe") else { return nil }
        // The kernel appends this suffix if the executable was replaced, for example by a package upgrade.
        let mark = " (deleted)"
        return FilePath(path.hasSuffix(mark) ? String(path.dropLast(mark.count)) : path)
    }

    /// Returns the command line. PostgreSQL backends write their title into the first argument.
    package static func commandLine(of pid: Int32) -> [String] {
        guard let bytes = read("cmdline", of: pid, limit: 65536) else { return [] }
        return bytes.split(separator: 0, omittingEmptySubsequences: true).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Returns whether a command line contains one of the paths, as an argument or as the value of an option.
    package static func commandLine(_ words: [String], containsAnyOf paths: [String]) -> Bool {
        words.contains { word in paths.contains { word == $0 || word.hasSuffix("=\($0)") } }
    }

    /// Returns whether the process has opened one of the directories, or a file below them, for writing.
    package static func isWriting(_ pid: Int32, below directories: [String]) -> Bool {
        ((try? FileReading.entryNames(in: FilePath("/proc/\(pid)/fd"))) ?? []).contains { number in
            guard let file = FileReading.rawLinkTarget(at: "/proc/\(pid)/fd/\(number)"),
                directories.contains(where: { "\(file)/".utf8.starts(with: "\($0)/".utf8) }),
                let information = read("fdinfo/\(number)", of: pid, limit: 65536)
            else { return false }
            // The flags are octal. The lowest two bits are the access mode, and zero means read-only.
            let flags = String(decoding: information, as: UTF8.self).split(separator: "\n").first {
                $0.hasPrefix("flags:")
            }
            return flags?.last?.wholeNumberValue.map { $0 & 3 != 0 } ?? false
        }
    }

    /// Reads a file of the process. The path is a string, because a scan reads thousands of files, and parsing a
    /// `FilePath` takes longer than the read.
    private static func read(_ name: String, of pid: Int32, limit: Int) -> [UInt8]? {
        let descriptor = open("/proc/\(pid)/\(name)", O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        return try? FileReading.bytes(of: descriptor, named: root, limit: limit)
    }

    /// Returns the wall-clock time at which the process started.
    package static func startTime(of entry: ProcessEntry) -> WallTime? {
        guard let boot = bootTime?.microseconds else { return nil }
        let ticks = UInt64(max(1, sysconf(Int32(_SC_CLK_TCK))))
        return WallTime(
            microseconds: boot + Int64(clamping: entry.startTicksSinceBoot / ticks * 1_000_000)
                + Int64(clamping: entry.startTicksSinceBoot % ticks * 1_000_000 / ticks))
    }

    /// The wall-clock time of the boot, as the kernel currently computes it.
    package static var bootTime: WallTime? {
        guard let bytes = try? FileReading.bytes("/proc/stat", limit: 1 << 20) else { return nil }
        for line in bytes.split(separator: 10) where line.starts(with: Array("btime ".utf8)) {
            return Int64(String(decoding: line.dropFirst(6), as: UTF8.self)).map {
                WallTime(microseconds: $0 * 1_000_000)
            }
        }
        return nil
    }

    /// Parses the contents of `/proc/PID/stat`. The process name can contain spaces and parentheses, so the other
    /// fields are counted from the last closing parenthesis.
    ///
    /// The parser works on bytes for speed. On systems without pidfd, it runs twenty times a second for each process
    /// that is being waited for.
    static func parse(_ stat: [UInt8]) -> ProcessEntry? {
        func number<Number: FixedWidthInteger>(_ field: ArraySlice<UInt8>) -> Number? {
            Number(String(decoding: field, as: UTF8.self))
        }
        guard let open = stat.firstIndex(of: UInt8(ascii: "(")), let close = stat.lastIndex(of: UInt8(ascii: ")")),
            open < close, let pid: Int32 = number(stat[..<open].filter { $0 != 0x20 }[...])
        else { return nil }
        let fields = stat[(close + 1)...].split(separator: 0x20, maxSplits: 20)
        guard fields.count > 19, let state = fields[0].first, let parent: Int32 = number(fields[1]),
            let session: Int32 = number(fields[3]), let ticks: UInt64 = number(fields[19])
        else { return nil }
        // The fields are utime and stime, in units of 10 ms.
        let cpuTicks = fields[11...12].compactMap { number($0) as Int64? }.reduce(0, +)
        return ProcessEntry(
            pid: pid, name: String(decoding: stat[(open + 1)..<close], as: UTF8.self),
            state: Character(Unicode.Scalar(state)), parentPID: parent, sessionID: session, startTicksSinceBoot: ticks,
            cpuTime: .milliseconds(cpuTicks * 10))
    }
}
