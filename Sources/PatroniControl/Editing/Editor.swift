// Lets the operator edit a text in an external editor.

import Glibc
import PatroniConfiguration
import PatroniPlatform
import SystemPackage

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
