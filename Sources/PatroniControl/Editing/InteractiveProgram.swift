// Runs interactive programs, the editor and the pager, on the operator's terminal.

import Glibc
import PatroniConfiguration
import PatroniPlatform
import SystemPackage

enum InteractiveProgram {
    /// Returns the path of an executable in `PATH`, or nil if it is not found.
    static func find(_ name: String, _ environment: [String: String]) -> FilePath? {
        SystemInfo.findExecutable(name, searchPath: environment["PATH"] ?? "/usr/bin:/bin")
    }

    /// Runs a program on this process's terminal and returns its exit code. If `input` is given, it replaces standard
    /// input.
    static func run(
        _ path: FilePath, _ arguments: [String], _ environment: [String: String], input: String? = nil
    ) async throws(ControlError) -> Int32 {
        do throws(PatroniPlatform.Errno) {
            return try await ProgramRun.runInForeground(path, arguments, environment: environment, input: input)
        } catch { throw .failed("could not run \"\(path)\": \(error)") }
    }
}

/// A temporary file that holds the text to edit in an external editor.
struct ScratchFile {
    let path: FilePath

    init(name: String, suffix: String, contents: String, _ environment: [String: String]) throws(ControlError) {
        let directory = environment["TMPDIR"] ?? "/tmp"
        var template = Array("\(directory)/\(name)XXXXXX\(suffix)".utf8CString)
        let descriptor = mkstemps(&template, Int32(suffix.utf8.count))
        guard descriptor >= 0 else {
            throw .failed("could not create a temporary file in \"\(directory)\": \(String(cString: strerror(errno)))")
        }
        path = FilePath(platformString: template)
        let bytes = Array(contents.utf8)
        let count = write(descriptor, bytes, bytes.count)
        close(descriptor)
        guard count == bytes.count else { throw .failed("could not write file \"\(path)\"") }
    }

    func remove() { unlink(path.string) }
}
