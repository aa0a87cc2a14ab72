// Runs an interactive program, such as an editor or a pager, on the terminal of this process.

import Glibc
import SystemPackage

extension ProgramRun {
    /// Runs a program without a deadline and returns its exit code, or the negated number of the signal that killed it.
    ///
    /// The program shares the session, the descriptors and the signal settings of this process, so that it can use the terminal.
    /// `environment` is its complete environment, and `input` replaces its standard input.
    package static func runInForeground(
        _ executable: FilePath, _ arguments: [String], environment: [String: String], input: String? = nil
    ) async throws(Errno) -> Int32 {
        // Read `errno` inside the closure, because it is local to the thread that runs the program.
        try await offPool { () throws(Errno) in try spawnAndWait(executable, arguments, environment, input: input) }
    }

    private static func spawnAndWait(
        _ executable: FilePath, _ arguments: [String], _ environment: [String: String], input: String?
    ) throws(Errno) -> Int32 {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        let pipe = input == nil ? nil : Pipe()
        if input != nil, pipe == nil { throw .last }
        if let pipe { posix_spawn_file_actions_adddup2(&actions, pipe.readEnd.descriptor, STDIN_FILENO) }
        var child = pid_t()
        let code = DetachedProcess.withCStrings([executable.string] + arguments) { arguments in
            DetachedProcess.withCStrings(DetachedProcess.environmentStrings(environment)) {
                posix_spawnp(&child, executable.string, &actions, nil, arguments, $0)
            }
        }
        if let input, let pipe {
            pipe.readEnd.close()
            if code == 0 { Output.write(input, to: pipe.writeEnd.descriptor) }
            pipe.writeEnd.close()
        }
        if code != 0 { throw Errno(code) }
        var status: Int32 = 0
        while waitpid(child, &status, 0) < 0, errno == EINTR {}
        return ProgramResult.Termination(waitStatus: status).status
    }
}
