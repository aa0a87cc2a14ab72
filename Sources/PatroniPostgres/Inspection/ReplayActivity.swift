// The activity of a replica's startup process, which shows progress within one WAL record or one restored WAL file.

import PatroniPlatform
import PatroniSupport

package struct ReplayActivity: Sendable {
    private var startup: ActivitySample.Process?
    private var isRunningRestoreCommand = false
    /// It includes the commands that have exited.
    private var bytesWritten: UInt64 = 0

    package init() {}

    /// This call blocks.
    init(startupProcess pid: Int32) {
        let commands = ProcessTable.descendants(of: pid).map(\.pid)
        startup = ProcessTable.entry(pid).flatMap(ActivitySample.Process.init(reading:))
        isRunningRestoreCommand = !commands.isEmpty
        bytesWritten = ([pid] + commands).compactMap { ProcessIO(of: $0)?.bytesWritten }.reduce(0, +)
    }

    /// Whether the startup process is neither computing nor waiting for the disk or for `restore_command`.
    package var isSleeping: Bool { (startup?.state ?? "S") == "S" && !isRunningRestoreCommand }

    /// Returns whether data was written, or the startup process itself was busy. A `restore_command` that fails writes
    /// only messages. A process that waits for a working disk wakes up repeatedly.
    package func hasProgressed(since earlier: ReplayActivity) -> Bool {
        if bytesWritten >= earlier.bytesWritten + 8192 { return true }
        return [earlier, self].allSatisfy { !$0.isSleeping && !$0.isRunningRestoreCommand }
            && (startup?.cpuTime != earlier.startup?.cpuTime
                || startup?.voluntaryContextSwitches != earlier.startup?.voluntaryContextSwitches)
    }
}
