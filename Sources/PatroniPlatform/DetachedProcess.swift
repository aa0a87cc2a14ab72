// Starts subprocesses that can outlive the agent.

import CPlatform
import SystemPackage

/// A failure to start a subprocess.
package struct SpawnError: Error, Sendable, Hashable, CustomStringConvertible {
    package var executable: FilePath
    package var cause: Errno
    package var description: String { "could not start \"\(executable)\": \(cause)" }
}

/// Starts each subprocess in a new Unix session. A subprocess inherits only the file descriptors that the caller
/// passes, which by default are this process's stdout and stderr.
package enum DetachedProcess {
    /// Starts the executable as a child of this process. The returned handle reaps the child when it exits.
    package static func start(
        _ executable: FilePath, _ arguments: [String], environment: [String: String], input: Int32? = nil,
        output: Int32? = nil, errorOutput: Int32? = nil
    ) throws(SpawnError) -> ProcessHandle {
        var pid: Int32 = 0
        let code = withCStrings([executable.string] + arguments) { arguments in
            withCStrings(environmentStrings(environment)) { variables in
                cplatform_spawn_detached(
                    executable.string, arguments, variables, input ?? -1, output ?? -1, errorOutput ?? -1, &pid)
            }
        }
        guard code == 0 else { throw SpawnError(executable: executable, cause: Errno(code)) }
        CPUQuota.yieldToThisProcess(pid)
        // Creating the handle succeeds even if the child has already exited, because the child remains a zombie until
        // this process reaps it.
        guard let handle = ProcessHandle(pid: pid, isOurChild: true) else {
            throw SpawnError(executable: executable, cause: .noSuchProcess)
        }
        // This task retains the handle until the child exits, so that the child is always reaped.
        Task { await handle.waitForExit() }
        return handle
    }

    /// Starts the executable as an orphan, which PID 1 or the nearest subreaper adopts. The returned handle cannot
    /// report the exit status.
    package static func startOrphan(
        _ executable: FilePath, _ arguments: [String], environment: [String: String]
    ) throws(SpawnError) -> ProcessHandle {
        var pid: Int32 = 0
        let code = withCStrings([executable.string] + arguments) { arguments in
            withCStrings(environmentStrings(environment)) {
                cplatform_spawn_orphan(executable.string, arguments, $0, &pid)
            }
        }
        guard code == 0 else { throw SpawnError(executable: executable, cause: Errno(code)) }
        CPUQuota.yieldToThisProcess(pid)
        return ProcessHandle(orphan: pid)
    }

    static func environmentStrings(_ environment: [String: String]) -> [String] {
        environment.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
    }

    static func withCStrings<Result>(
        _ strings: [String], _ body: (UnsafePointer<UnsafeMutablePointer<CChar>?>) -> Result
    ) -> Result {
        let copies = strings.map { string in
            let characters = string.utf8CString
            let copy = UnsafeMutableBufferPointer<CChar>.allocate(capacity: characters.count)
            _ = copy.initialize(from: characters)
            return copy
        }
        defer { for copy in copies { copy.deallocate() } }
        let pointers = copies.map(\.baseAddress) + [nil]
        return pointers.withUnsafeBufferPointer { buffer in
            // The array always contains its terminating nil, so it has a base address.
            withUnsafePointer(to: nil as UnsafeMutablePointer<CChar>?) { none in body(buffer.baseAddress ?? none) }
        }
    }
}
