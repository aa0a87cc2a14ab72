// The one executable: the agent, or by the name of the link that started it patronictl or one of the helper programs.

import PatroniAgent
import PatroniControl
import PatroniHelpers
import PatroniProvisioning
import PatroniWALRecovery

@main
enum Main {
    static func main() {
        LossDecoderProgram(Array(CommandLine.arguments.dropFirst()))?.start()
        if ControlProgram.isPatronictl(executablePath: CommandLine.arguments.first) { ControlProgram.start() }
        HelperProgram(startedAs: CommandLine.arguments.first)?.start()
        NodeCommandLine(Array(CommandLine.arguments.dropFirst()))?.start()
        PatroniCommand.start(nodeCommands: NodeCommandLine.listedSubcommands)
    }
}
