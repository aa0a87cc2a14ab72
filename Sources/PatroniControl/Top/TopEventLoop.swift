// The event loop of `top`, which handles key presses, cluster snapshots and clock ticks, and redraws the screen when it
// changes.

import ArgumentParser
import Logging
import PatroniAssessment
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import Synchronization

struct TopEventLoop {
    private enum Event: Sendable {
        case keysPressed([TopKey])
        case clusterPolled(ClusterFacts)
        case commandOutput([String])
        /// A periodic tick that redraws the clock and the remaining lease time.
        case redrawTick
        case failed(ControlError)
        case terminalClosed
    }

    private let session: ControlSession
    private let palette: TerminalPalette
    private let scope: String
    private let group: Int?

    init(_ scope: String, _ group: Int?, _ session: ControlSession, _ palette: TerminalPalette) {
        self.scope = scope
        self.group = group
        self.palette = palette
        // Disable logging, because log lines would corrupt the full-screen display. Problems appear in the status
        // headline instead.
        self.session = ControlSession(
            terminal: session.terminal, configuration: session.configuration, time: session.time,
            logger: Logger(label: "top") { _ in SwiftLogNoOpLogHandler() })
    }

    func run() async throws(ControlError) {
        do throws(Errno) { try FullScreen.enter() } catch {
            throw .failed("could not initialize the terminal: \(error)")
        }
        let result = await Result.of { () async throws(ControlError) in try await runUntilQuit() }
        FullScreen.restore()
        await session.close()
        try result.get()
    }

    /// Runs until the operator quits.
    private func runUntilQuit() async throws(ControlError) {
        let (stream, events) = AsyncStream.makeStream(of: Event.self)
        let sources = [
            Task { await readKeys(events) }, Task { await poll(events) },
            Task {
                while !Task.isCancelled {
                    await session.time.sleep(until: session.deadline(.milliseconds(200)))
                    events.yield(.redrawTick)
                }
            },
        ]
        defer { for source in sources { source.cancel() } }
        var model = TopScreenState(facts: ClusterPoller(scope, group, session).facts)
        var (shown, isKnown) = ("", false)
        for await event in stream {
            switch event {
            case .keysPressed(let keys):
                for key in keys {
                    switch model.handleKeyPress(key) {
                    case .quit: return
                    case .runCommand(let choice): Task { events.yield(.commandOutput(await execute(choice))) }
                    case nil: break
                    }
                }
            case .clusterPolled(let facts): (model.facts, isKnown) = (facts, true)
            case .commandOutput(let lines): model.showOutput(lines)
            case .failed(let error): throw error
            case .terminalClosed: return
            case .redrawTick: break
            }
            let frame =
                isKnown
                ? renderFrame(model)
                : "\u{1B}[H\u{1B}[J Reading cluster \(scope.withoutControlCharacters) from the DCS ..."
            if frame != shown { session.terminal.write(frame) }
            shown = frame
        }
    }

    private func renderFrame(_ model: TopScreenState) -> String {
        let size = FullScreen.size ?? FullScreen.Size(columns: 80, rows: 24)
        let screen = TopScreen(model, now: session.now, width: size.columns, height: size.rows)
        // Overwrite each line in place, because clearing the screen first would flicker.
        return "\u{1B}[H" + screen.lines.map { $0.ansiText(using: palette) + "\u{1B}[K" }.joined(separator: "\r\n")
            + "\u{1B}[J"
    }

    private func readKeys(_ events: AsyncStream<Event>.Continuation) async {
        while let bytes = await FullScreen.readInput() { events.yield(.keysPressed(TopKey.read(bytes))) }
        events.yield(.terminalClosed)
    }

    private func poll(_ events: AsyncStream<Event>.Continuation) async {
        var poller = ClusterPoller(scope, group, session, freshness: .periodic)
        while !Task.isCancelled {
            let start = session.time.now
            do throws(ControlError) { try await poller.readDCS() } catch {
                events.yield(.failed(error))
                return
            }
            // Show the DCS state immediately, without waiting for unreachable members.
            if !poller.facts.responses.isEmpty { events.yield(.clusterPolled(poller.facts)) }
            await poller.queryMembers()
            events.yield(.clusterPolled(poller.facts))
            await session.time.sleep(until: start + .seconds(1))
        }
    }

    private var citusGroupArguments: [String] { group.map { ["--group", String($0)] } ?? [] }

    /// Runs the patronictl command as if it had been typed, and returns its output.
    private func execute(_ choice: TopPrompt.Choice) async -> [String] {
        let terminal = CapturingTerminal(answers: choice.promptAnswers)
        guard let parsed = try? Patronictl.parseAsRoot(choice.patronictlArguments + citusGroupArguments),
            let command = parsed as? any ControlCommand
        else {
            return ["invalid patronictl command: \(choice.patronictlArguments.joined(separator: " "))"]
        }
        let session = ControlSession(
            terminal: terminal, configuration: session.configuration, time: session.time, logger: session.logger)
        do throws(ControlError) { try await session.run(command) } catch {
            return terminal.lines + [error.message].compactMap(\.self)
        }
        return terminal.lines
    }
}

/// Captures a command's output and answers its prompts from a prepared list.
final class CapturingTerminal: Terminal {
    private let state: Mutex<(answers: [String], text: String)>

    init(answers: [String] = []) { state = Mutex((answers, "")) }

    var isOutputTerminal: Bool { false }
    var isInteractive: Bool { false }
    var hasFailedToWrite: Bool { false }

    /// The captured output without leading and trailing empty lines.
    var lines: [String] {
        let all = state.withLock { $0.text }.split(separator: "\n", omittingEmptySubsequences: false)
        return all.drop(while: \.isEmpty).dropLast(while: \.isEmpty).map(String.init)
    }

    func write(_ text: String) { state.withLock { $0.text += text } }
    func printError(_ text: String) { write(text + "\n") }
    /// Prints nothing, because the members are already on the screen.
    func show(table: String) {}

    func readLine() async -> String? {
        state.withLock { state in
            // Remove the prompt from the output, because the operator has already answered it on the screen.
            state.text = String(
                state.text[
                    ..<(state.text.lastIndex(of: "\n").map { state.text.index(after: $0) } ?? state.text.startIndex)])
            return state.answers.isEmpty ? "" : state.answers.removeFirst()
        }
    }
}
