// The state of the `top` screen and its response to key presses. It has no side effects, and ``LiveTop`` performs the
// returned effect.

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

struct TopModel: Sendable {
    /// What is shown below the members.
    enum Panel: Sendable, Hashable {
        case events
        case help
        case prompt(TopPrompt)
        /// A command is running.
        case running(String)
        case output([String], from: Int)
    }

    enum Effect: Sendable, Hashable {
        case quit
        case run(TopPrompt.Choice)
    }

    var facts: ClusterFacts
    var panel = Panel.events

    /// Handles a key press. Returns nil if the screen only needs to be redrawn.
    mutating func press(_ key: TopKey) -> Effect? {
        switch (panel, key) {
        case (_, .character("q")): return .quit
        // Ignore keys while a command is running. Commands run one at a time, because each can depend on the result of
        // the previous command.
        case (.running, _): return nil
        case (.prompt(let question), .character("y")):
            panel = .running("patronictl " + question.selectedChoice.command.joined(separator: " "))
            return .run(question.selectedChoice)
        case (.prompt(let question), _): panel = answer(key, to: question)
        case (.output(let lines, let first), .up): panel = .output(lines, from: max(0, first - 1))
        case (.output(let lines, let first), .down): panel = .output(lines, from: min(lines.count - 1, first + 1))
        case (_, .character("?")), (_, .character("h")): panel = panel == .help ? .events : .help
        case (_, .character("w")):
            let command = ["why", facts.scope]
            panel = .running("patronictl why")
            return .run(.init(name: "why", explanation: "", command: command))
        case (_, .character(let letter)) where "srip".contains(letter):
            panel =
                Assessment(facts).prompt(for: letter).map(Panel.prompt)
                ?? .output([Assessment.unavailableMessage(for: letter)], from: 0)
        case (_, .escape), (_, .enter): panel = .events
        default: break
        }
        return nil
    }

    private func answer(_ key: TopKey, to question: TopPrompt) -> Panel {
        var question = question
        switch key {
        case .up: question.move(by: -1)
        case .down: question.move(by: 1)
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
    mutating func showOutput(_ lines: [String]) { panel = .output(lines.isEmpty ? ["Done."] : lines, from: 0) }
}
