// The state of the `top` screen and its key handling. A key press only returns an effect, which ``TopEventLoop`` then
// performs.

import PatroniAssessment
import PatroniDiagnostics

enum TopKey: Sendable, Hashable {
    case character(Character)
    case up, down, enter, escape

    /// Parses keys from terminal input. An arrow key sends three bytes at once, and Escape sends one.
    static func read(_ bytes: [UInt8]) -> [TopKey] {
        var (keys, rest) = ([TopKey](), bytes[...])
        while let byte = rest.popFirst() {
            if byte == 0x1B, let next = rest.first, next == 0x5B || next == 0x4F {
                rest.removeFirst()
                // Skip any parameters up to the final letter, which identifies the key.
                while let inner = rest.popFirst() {
                    if inner == 0x41 { keys.append(.up) } else if inner == 0x42 { keys.append(.down) }
                    if inner >= 0x40 { break }
                }
            } else if byte == 0x1B {
                keys.append(.escape)
            } else if byte == 0x0D || byte == 0x0A {
                keys.append(.enter)
            } else if (0x20..<0x7F).contains(byte) {
                keys.append(.character(Character(Unicode.Scalar(byte))))
            }
        }
        return keys
    }
}

struct TopScreenState: Sendable {
    /// The content of the panel below the member table.
    enum BottomPanel: Sendable, Hashable {
        case events
        case help
        case prompt(TopPrompt)
        /// A command is running.
        case commandRunning(String)
        case commandOutput([String], from: Int)
    }

    enum KeyPressEffect: Sendable, Hashable {
        case quit
        case runCommand(TopPrompt.Choice)
    }

    var facts: ClusterFacts
    var bottomPanel = BottomPanel.events

    /// Handles a key press. Returns nil if the screen only needs to be redrawn.
    mutating func handleKeyPress(_ key: TopKey) -> KeyPressEffect? {
        switch (bottomPanel, key) {
        case (_, .character("q")): return .quit
        // Ignore keys while a command is running. Commands run one at a time, because each can depend on the result of
        // the previous command.
        case (.commandRunning, _): return nil
        case (.prompt(let question), .character("y")):
            bottomPanel = .commandRunning(
                "patronictl " + question.selectedChoice.patronictlArguments.joined(separator: " "))
            return .runCommand(question.selectedChoice)
        case (.prompt(let question), _): bottomPanel = panel(afterKey: key, inPrompt: question)
        case (.commandOutput(let lines, let first), .up): bottomPanel = .commandOutput(lines, from: max(0, first - 1))
        case (.commandOutput(let lines, let first), .down):
            bottomPanel = .commandOutput(lines, from: min(lines.count - 1, first + 1))
        case (_, .character("?")), (_, .character("h")): bottomPanel = bottomPanel == .help ? .events : .help
        case (_, .character("w")):
            let command = ["why", facts.scope]
            bottomPanel = .commandRunning("patronictl why")
            return .runCommand(.init(name: "why", explanation: "", patronictlArguments: command))
        case (_, .character(let letter)) where "srip".contains(letter):
            bottomPanel =
                Assessment(facts).prompt(forHotkey: letter).map(BottomPanel.prompt)
                ?? .commandOutput([Assessment.unavailableMessage(for: letter)], from: 0)
        case (_, .escape), (_, .enter): bottomPanel = .events
        default: break
        }
        return nil
    }

    private func panel(afterKey key: TopKey, inPrompt question: TopPrompt) -> BottomPanel {
        var question = question
        switch key {
        case .up: question.moveSelection(by: -1)
        case .down: question.moveSelection(by: 1)
        case .escape, .character("n"): return .events
        case .character(let digit):
            if let number = digit.wholeNumberValue, question.choices.indices.contains(number - 1) {
                question.selectedIndex = number - 1
            }
        case .enter: break
        }
        return .prompt(question)
    }

    /// Shows a command's output.
    mutating func showOutput(_ lines: [String]) {
        bottomPanel = .commandOutput(lines.isEmpty ? ["Done."] : lines, from: 0)
    }
}
