// Runs interactive programs, the editor and the pager, on the operator's terminal.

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
