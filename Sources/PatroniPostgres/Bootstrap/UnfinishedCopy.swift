// What a copy or a removal has left behind that ended with its agent, or with its machine.

import PatroniPlatform
import SystemPackage

/// Remains of a directory that was to become a database, or to be removed: nothing in it could be started.
enum UnfinishedCopy {
    /// Where the control file lies until a removal is complete: without it the directory is no database any more.
    static let condemned = "global/pg_control.removed"

    /// True when the next copy may replace what is there. Blocking.
    static func isIn(_ data: FilePath) -> Bool { isLeft(in: data) && !isWorkedOn(data) }

    /// A directory is no leftover when a server has ever been started there, nor when it has a control file, unless the copy had
    /// yet to flush what it wrote.
    private static func isLeft(in data: FilePath) -> Bool {
        func has(_ name: String) -> Bool { FileReading.exists(data.appending(name)) }
        let hasControl = has("global/pg_control")
        if !hasControl, has(condemned) { return true }
        // Every start of a postmaster writes this one, and no copy brings it along.
        if has("postmaster.opts") || has("postmaster.pid") { return false }
        // pg_basebackup gives the manifest its name when all is on the disk.
        if hasControl { return has("backup_manifest.tmp") && has("backup_label") }
        return has("backup_label") || FileReading.exists(CopyRecord.path(data)) && hasFiles(data)
    }

    /// A restore outlives the agent that started it, and an operator may run one: a directory into which a process still writes
    /// is left alone.
    private static func isWorkedOn(_ data: FilePath) -> Bool {
        let places = Set([data, FileReading.realPath(data) ?? data])
        return ProcessTable.all().contains { process in
            guard process.pid != Machine.processID else { return false }
            let words = ProcessTable.commandLine(of: process.pid)
            if words.contains(where: { word in places.contains { word == $0.string || word.hasSuffix("=\($0)") } }) {
                return true
            }
            return writes(process.pid, below: places)
        }
    }

    private static func writes(_ pid: Int32, below places: Set<FilePath>) -> Bool {
        for number in (try? FileReading.names(in: FilePath("/proc/\(pid)/fd"))) ?? [] {
            guard let file = FileReading.link(FilePath("/proc/\(pid)/fd/\(number)")),
                places.contains(where: { file.starts(with: $0) }),
                let information = try? FileReading.text(FilePath("/proc/\(pid)/fdinfo/\(number)"))
            else { continue }
            // In octal; the last two bits say how it was opened, and zero is for reading.
            let flags = information.split(separator: "\n").first { $0.hasPrefix("flags:") }
            if let last = flags?.last?.wholeNumberValue, last & 3 != 0 { return true }
        }
        return false
    }

    private static func hasFiles(_ data: FilePath) -> Bool { (try? FileReading.names(in: data))?.isEmpty == false }
}
