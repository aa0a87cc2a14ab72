// A sample of server activity from /proc and pg_wal. It needs no login, catalog access or lock.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct ActivitySample: Sendable {
    /// One child of the postmaster.
    struct Process: Sendable {
        var startTicks: UInt64
        var title: String
        /// The process state from `/proc/PID/stat`. A process in a frozen cgroup counts as stopped (`T`).
        var state: Character
        /// The number of voluntary context switches, which increases whenever the process wakes up and waits again.
        var voluntaryContextSwitches: UInt64
        var cpuTime: Duration
        /// Whether the process is waiting for a lightweight lock, whose semaphore is a futex.
        var isWaitingForLWLock = false
    }

    var sampledAt: Moment
    var processes: [Int32: Process]
    var walSegments: [String: FileStamp]
    /// The counters of the block device of `pg_wal`, or nil if the volume has no such device.
    var device: BlockDevice.Counters?
}

extension ActivitySample {
    /// Takes a sample. This call blocks if the WAL volume hangs.
    init(postmaster: Int32, walDirectory: FilePath, sampledAt: Moment) {
        self.init(sampledAt: sampledAt, processes: [:], walSegments: [:])
        for child in ProcessTable.children(of: postmaster) { processes[child.pid] = Process(reading: child) }
        for name in (try? FileReading.entryNames(in: walDirectory)) ?? []
        where OfflineWALArchiver.isSegmentFileName(name) {
            walSegments[name] = FileStamp(walDirectory.appending(name))
        }
        device = BlockDevice.counters(holding: walDirectory)
    }

    /// Returns the strongest evidence of activity between `earlier` and this sample.
    func signOfLife(since earlier: ActivitySample, failure: StatusFailure) -> SignOfLife? {
        if walSegments.contains(where: { name, stamp in earlier.walSegments[name].map { $0 != stamp } ?? false }) {
            return .walWritten
        }
        // After a storage failure, ignore working sessions and lock waits. Both can continue from memory and do not
        // prove that PostgreSQL can write.
        if failure == .storageFault || isBlockedOnStorage(since: earlier) { return nil }
        let pairs = runningProcesses(alsoIn: earlier)
        if failure == .lockTimeout || pairs.contains(where: \.new.isLoginWaitingForLock) {
            return .agentSessionWaitingForLock
        }
        if pairs.contains(where: { $0.new.hasWorked(since: $0.old, interval: sampledAt - earlier.sampledAt) }) {
            return .sessionsWorking
        }
        return pairs.contains(where: \.new.isAuthenticating) ? .loginInProgress : nil
    }

    /// Whether PostgreSQL waits for I/O while its volume writes at least 1 MB/s or completes 10 reads per second. It might
    /// wait for another volume, so this is no evidence of activity.
    func isVolumeSaturated(since earlier: ActivitySample) -> Bool {
        guard let before = earlier.device, let after = device, isBlockedOnStorage(since: earlier) else { return false }
        let interval = sampledAt - earlier.sampledAt
        let written = after.writtenSectors - min(before.writtenSectors, after.writtenSectors)
        let reads = after.reads - min(before.reads, after.reads)
        return .microseconds(written * 512) >= interval || .milliseconds(reads * 100) >= interval
    }

    /// Whether the agent's session might only be waiting: a process is waiting for I/O, or the titles would not show a lock wait.
    var isInconclusive: Bool {
        processes.values.contains { $0.state == "D" || $0.state != "T" && $0.lacksActivityInTitle }
    }

    /// Whether a process has been waiting for the same lightweight lock since `earlier`.
    func hasStuckProcess(since earlier: ActivitySample) -> Bool {
        runningProcesses(alsoIn: earlier).contains {
            $0.new.isWaitingForLWLock && $0.new.voluntaryContextSwitches == $0.old.voluntaryContextSwitches
        }
    }

    private func isBlockedOnStorage(since earlier: ActivitySample) -> Bool {
        runningProcesses(alsoIn: earlier).contains {
            $0.new.state == "D" && $0.new.voluntaryContextSwitches == $0.old.voluntaryContextSwitches
        }
    }

    private func runningProcesses(alsoIn earlier: ActivitySample) -> [(old: Process, new: Process)] {
        processes.compactMap { pid, new in
            guard let old = earlier.processes[pid], old.startTicks == new.startTicks, new.state != "T" else {
                return nil
            }
            return (old, new)
        }
    }
}

extension ActivitySample.Process {
    /// Returns nil if the process has exited. This call blocks.
    init?(reading entry: ProcessEntry) {
        guard let status = try? FileReading.text(FilePath("/proc/\(entry.pid)/status")),
            let title = ProcessTable.commandLine(of: entry.pid).first
        else { return nil }
        let switches = status.split(separator: "\n").first { $0.hasPrefix("voluntary_ctxt_switches:") }
        // The kernel reports a frozen process as sleeping, and counts a context switch for each signal that it is sent.
        // Some kernels are compiled with `do_freezer_trap` inlined into `get_signal`.
        let waitChannel = try? FileReading.text(FilePath("/proc/\(entry.pid)/wchan"))
        let isFrozen = ["do_freezer_trap", "get_signal", "__refrigerator"].contains(waitChannel)
        self.init(
            startTicks: entry.startTicksSinceBoot, title: title.trimmed, state: isFrozen ? "T" : entry.state,
            voluntaryContextSwitches: switches?.split(whereSeparator: \.isWhitespace).last.flatMap { UInt64($0) } ?? 0,
            cpuTime: entry.cpuTime, isWaitingForLWLock: waitChannel?.contains("futex") == true)
    }

    /// Whether the process is a backend whose client is still logging in. Until a backend has read the startup packet,
    /// it still shows the postmaster's command line instead of a process title.
    fileprivate var isAuthenticating: Bool { !title.hasPrefix("postgres: ") || title.hasSuffix(" authentication") }

    /// Whether the process is a backend that is waiting for a lock during login. Lock waits of established sessions are
    /// not evidence of activity, because in a hung server they queue behind the hung lock holder.
    fileprivate var isLoginWaitingForLock: Bool {
        title.hasSuffix(" startup waiting") || title.hasSuffix(" authentication waiting")
    }

    /// Returns whether a client session has completed a command or is executing one. Wake-ups alone prove nothing,
    /// because signals and retry loops also wake a stuck backend.
    fileprivate func hasWorked(since old: Self, interval: Duration) -> Bool {
        guard ServerProcess(pid: 0, title: title).isClientBackend else { return false }
        // Sessions that share a small CPU quota are runnable, but each gets almost no CPU time.
        if state == "R" && old.state == "R" { return true }
        if cpuTime - old.cpuTime >= max(.milliseconds(30), interval / 20) { return true }
        return voluntaryContextSwitches > old.voluntaryContextSwitches
            && ([" idle", " idle in transaction"].contains(where: title.hasSuffix) || lacksActivityInTitle)
    }

    /// With `update_process_title` off, the title ends with the client's address: `[local]` or `10.0.0.7(4711)`.
    fileprivate var lacksActivityInTitle: Bool {
        ServerProcess(pid: 0, title: title).isClientBackend && ["]", ")"].contains(where: title.hasSuffix)
    }
}
