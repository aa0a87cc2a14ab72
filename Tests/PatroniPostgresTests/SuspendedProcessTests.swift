// Suspending and resuming a server must include the processes that are blocked in the kernel.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct SuspendedProcessTests {
    @Test(arguments: [false, true])
    func `a process that was in an uninterruptible wait continues only after the resume`(waitEndsFirst: Bool)
        async throws
    {
        let member = try TestMember("alpha")
        try await withMembers(member) {
            // The script stands for a postmaster with one child. That child blocks as it would on a stalled disk, because
            // vfork does not return before the new process has opened the FIFO.
            let (fifo, done) = (member.directory + "/fifo", member.directory + "/done")
            try #require(mkfifo(fifo, 0o600) == 0)
            let script = """
                import os, sys
                if os.fork():
                    os.wait()
                else:
                    action = (os.POSIX_SPAWN_OPEN, 0, sys.argv[1], os.O_RDONLY, 0)
                    os.posix_spawn('/bin/true', ['true'], {}, file_actions=[action])
                    open(sys.argv[2], 'w')
                """
            let arguments = ["python3", "-c", script, fifo, done].map { (word: String) in strdup(word) } + [nil]
            defer { for argument in arguments { free(argument) } }
            var pid: pid_t = 0
            try #require(posix_spawn(&pid, "/usr/bin/python3", nil, nil, arguments, [nil]) == 0)
            let parent = pid
            defer {
                for process in ProcessTable.descendants(of: parent) { kill(process.pid, SIGKILL) }
                kill(parent, SIGKILL)
                waitpid(parent, nil, 0)
            }
            try await eventually("the blocked child") { ProcessTable.descendants(of: parent).count == 2 }

            let postmaster = Postmaster(
                dataDirectory: FilePath(member.directory), process: try #require(ProcessHandle(pid: parent)),
                time: SystemClock())
            await postmaster.suspend {
                guard waitEndsFirst else { return }
                close(open(fifo, O_WRONLY))
                await #expect(throws: Never.self) {
                    try await eventually("the child to stop") { await postmaster.children().allSatisfy(\.isSuspended) }
                }
                #expect(!FileReading.exists(FilePath(done)))
            }
            #expect(await postmaster.resume(before: nil))
            if !waitEndsFirst { close(open(fifo, O_WRONLY)) }
            try await eventually("the child to continue") { FileReading.exists(FilePath(done)) }
        }
    }
}
