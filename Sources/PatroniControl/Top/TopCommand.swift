// The `top` command, a live full-screen view of the cluster with hotkeys for common commands. Patroni has no such
// command.

import ArgumentParser
import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

struct TopCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "top", abstract: "Show live whether writes work, who leads and what to do")

    @ParentCommand var patronictl: Patronictl
    @Argument var clusterName: String?
    @OptionGroup var group: GroupOption

    func execute(_ session: ControlSession) async throws(ControlError) {
        let scope = try session.scope(clusterName)
        let palette = Palette(ProcessEnvironment.readForChildProcesses())
        if session.terminal.isOutputTerminal, palette != .none, FullScreen.size != nil {
            return try await LiveTop(scope, session.group(group), session, palette).run()
        }
        var poller = ClusterPoller(scope, session.group(group), session)
        try await poller.readDCS()
        await poller.queryMembers()
        let screen = TopScreen(TopModel(facts: poller.facts), now: session.now, width: 120, height: nil)
        for line in screen.lines { session.terminal.echo(String(line.text.dropLast { $0 == " " })) }
    }
}
