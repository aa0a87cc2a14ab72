// Runs interactive programs, the editor and the pager, on the operator's terminal.

import Glibc
import PatroniConfiguration
import PatroniPlatform
import SystemPackage

enum InteractiveProgram {
    /// Returns the path of the first of these programs that exists. A name without a slash is searched for in `PATH`.
    static func find(_ names: some Sequence<String>, _ environment: [String: String]) -> FilePath? {
        let searchPath = environment["PATH"] ?? "/usr/bin:/bin"
        return names.filter { !$0.isEmpty }.compactMap { SystemInfo.findExecutable($0, searchPath: searchPath) }.first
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

/// The operator's text editor (CTL-111, CTL-112).
enum Editor {
    /// Returns the text as the operator has saved it.
    static func edit(_ text: String, fileNamePrefix: String) async throws(ControlError) -> String {
        let environment = ProcessEnvironment.readForChildProcesses()
        let (program, arguments) = try command(environment)
        let file = try ScratchFile(name: fileNamePrefix, suffix: ".yaml", contents: text, environment)
        defer { file.remove() }
        let status = try await InteractiveProgram.run(program, arguments + [file.path.string], environment)
        guard status == 0 else { throw .failed("Editor exited with return code \(status)") }
        return String(decoding: try EditConfigCommand.readFileOrStandardInput(file.path.string), as: UTF8.self)
    }

    private static func command(_ environment: [String: String]) throws(ControlError) -> (FilePath, [String]) {
        let hint = "HINT: Set the EDITOR environment variable to the name or path of an editor."
        guard let setting = environment["EDITOR"], !setting.isEmpty else {
            if let path = InteractiveProgram.find(["editor", "vi"], environment) { return (path, []) }
            throw .failed("could not find \"editor\" or \"vi\" in PATH\n\(hint)")
        }
        // The whole setting is tried first, because a path can contain spaces.
        for words in [[setting], setting.split(separator: " ").map(String.init)] {
            if let path = InteractiveProgram.find(words.prefix(1), environment) {
                return (path, Array(words.dropFirst()))
            }
        }
        throw .failed("could not find editor \"\(setting)\"\n\(hint)")
    }
}

extension Terminal {
    /// Prints the lines of a unified diff. On a terminal, they are coloured and shown in a pager (CTL-114).
    func show(diff lines: [String]) async throws(ControlError) {
        guard isOutputTerminal else { return write(lines.map { $0 + "\n" }.joined()) }
        let environment = ProcessEnvironment.readForChildProcesses()
        guard let pager = InteractiveProgram.find([environment["PAGER"] ?? "", "less", "more"], environment) else {
            throw .failed(
                """
                could not find a pager to show the changes
                HINT: Install "less", set the PAGER environment variable to another pager, or use --quiet.
                """)
        }
        let colours: [Character?: Int] = ["-": 31, "+": 32, "@": 36]
        let text = lines.map { line in (colours[line.first].map { "\u{1B}[\($0)m\(line)\u{1B}[0m" } ?? line) + "\n" }
        let arguments = pager.lastComponent?.string == "less" ? ["-FRSX"] : []
        _ = try await InteractiveProgram.run(pager, arguments, environment, input: text.joined())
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
