// The `top` command, a live full-screen view of the cluster with hotkeys for common commands. Patroni has no such
// command.

import ArgumentParser
import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

struct TopCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "top", abstract: "Show a live view of the cluster status, with recommended actions")

    @ParentCommand var patronictl: Patronictl
    @Argument var clusterName: String?
    @OptionGroup var group: GroupOption

    func execute(_ session: ControlSession) async throws(ControlError) {
        let scope = try session.resolveScope(clusterName)
        let palette = TerminalPalette(ProcessEnvironment.readForChildProcesses())
        if session.terminal.isOutputTerminal, palette != .none, FullScreen.size != nil {
            return try await TopEventLoop(scope, session.resolveCitusGroup(group), session, palette).run()
        }
        var poller = ClusterPoller(scope, session.resolveCitusGroup(group), session)
        try await poller.readDCS()
        await poller.queryMembers()
        let screen = TopScreen(TopScreenState(facts: poller.facts), now: session.now, width: 120, height: nil)
        for line in screen.lines { session.terminal.printLine(String(line.text.dropLast { $0 == " " })) }
    }
}
