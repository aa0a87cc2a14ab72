// A store's server as a process of a test: it ends with the test process, whatever becomes of that.

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

/// One server that a test may kill, stop and start again. Its files are below `root`, which goes with the last of them.
struct StoreProcess {
    var root: String
    var directory: String

    /// `command`: for the shell, without a redirection.
    func start(_ command: String) throws {
        // The shell ends the server when this process is no more, and clears up.
        let script = """
            exec >/dev/null 2>&1 </dev/null
            \(command) >\(directory)/log 2>&1 &
            echo $! >\(directory)/pid.new; mv \(directory)/pid.new \(directory)/pid
            while kill -0 \(getpid()) 2>/dev/null && kill -0 $! 2>/dev/null; do sleep 2; done
            if kill -0 \(getpid()) 2>/dev/null && ! [ -e \(root)/done ]; then exit; fi
            kill -9 $!; wait $!; rm -rf \(root)
            """
        unlink("\(directory)/pid")
        _ = try DetachedProcess.start("/bin/sh", ["-c", script], environment: ["PATH": "/usr/bin:/bin"])
    }

    /// SIGKILL, SIGSTOP or SIGCONT. Returns when a stop has reached every thread: until then a server may still answer.
    func end(_ signal: Int32) {
        guard let text = try? FileReading.text(FilePath("\(directory)/pid")),
            let pid = Int32(text.split(separator: "\n").first ?? "")
        else { return }
        // Once is enough: the number may be given to another process.
        if signal == SIGKILL { unlink("\(directory)/pid") }
        kill(pid, signal)
        if signal == SIGSTOP { waitUntilStopped(pid) }
    }

    private func waitUntilStopped(_ pid: Int32) {
        let end = SystemClock().now + .seconds(60)
        while SystemClock().now < end {
            let threads = (try? FileReading.entryNames(in: FilePath("/proc/\(pid)/task"))) ?? []
            let isStopped = threads.allSatisfy { thread in
                guard let stat = try? FileReading.text(FilePath("/proc/\(pid)/task/\(thread)/stat")) else {
                    return true
                }
                return stat.split(separator: ") ").last?.first == "T"
            }
            if isStopped { return }
            DedicatedThread.pause(.milliseconds(1))
        }
    }
}

func temporaryDirectory(_ what: String) throws -> String {
    var template = Array("/tmp/patroni-\(what)-XXXXXX".utf8CString)
    guard mkdtemp(&template) != nil else { throw FileError("make", "/tmp", .last) }
    return String(decoding: template.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
}
