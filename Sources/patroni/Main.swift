// The one executable: the agent, or by the name of the link that started it patronictl or one of the helper programs.

import Glibc
import PatroniAgent
import PatroniControl
import PatroniHelpers
import PatroniProvisioning
import PatroniWALRecovery

@main
enum Main {
    static func main() {
        LossDecoderProgram(Array(CommandLine.arguments.dropFirst()))?.start()
        if ControlProgram.isPatronictl(executablePath: CommandLine.arguments.first) {
            let names = NodeCommandLine.listedSubcommands.map(\.name) + ["preflight", "replay"]
            exitIfCommand(isOneOf: names.filter { !ControlProgram.commandNames.contains($0) }, of: "patroni")
            ControlProgram.start()
        }
        HelperProgram(startedAs: CommandLine.arguments.first)?.start()
        NodeCommandLine(Array(CommandLine.arguments.dropFirst()))?.start()
        // Any name can be that of a configuration file.
        exitIfCommand(isOneOf: ControlProgram.commandNames.filter { access($0, F_OK) != 0 }, of: "patronictl")
        PatroniCommand.start(nodeCommands: NodeCommandLine.listedSubcommands)
    }

    /// Exits with a usage error if the command belongs to the other program.
    private static func exitIfCommand(isOneOf names: [String], of program: String) {
        let arguments = CommandLine.arguments.dropFirst()
        let hasConfigurationOption = arguments.first == "-c" || arguments.first == "--config-file"
        guard let command = arguments.dropFirst(hasConfigurationOption ? 2 : 0).first, names.contains(command) else {
            return
        }
        let message = "Error: \"\(command)\" is a command of \(program)\nHINT: Run \"\(program) \(command)\".\n"
        _ = write(STDERR_FILENO, message, message.utf8.count)
        exit(2)
    }
}
