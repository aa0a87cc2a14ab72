// Lines of text with the meaning of each part, and the escape sequences that show them on a terminal.

import PatroniSupport

/// What a piece of text means, not which colour it has.
enum Ink: Sendable, Hashable {
    case plain, strong, soft, good, warning, bad
    /// A bar across the screen.
    case goodBar, warningBar, badBar, unknownBar
    /// The selected row.
    case chosen
}

struct InkedLine: Sendable, Hashable, ExpressibleByStringLiteral {
    struct Run: Sendable, Hashable {
        var text: String
        var ink: Ink
    }

    var runs: [Run]

    init(_ text: String, _ ink: Ink = .plain) { runs = [Run(text: text.printable, ink: ink)] }
    init(stringLiteral value: String) { self.init(value) }

    static func + (left: InkedLine, right: InkedLine) -> InkedLine {
        var line = left
        line.runs += right.runs
        return line
    }

    var text: String { runs.map(\.text).joined() }

    /// No wider than the screen.
    func fitted(_ width: Int) -> InkedLine {
        var (line, room) = (self, width)
        line.runs = runs.compactMap { run in
            if room <= 0 { return nil }
            defer { room -= run.text.columns }
            return Run(text: run.text.fitted(room), ink: run.ink)
        }
        return line
    }

    func escaped(_ palette: Palette) -> String {
        runs.map { run in
            let code = palette.code(run.ink)
            return code.isEmpty ? run.text : "\u{1B}[\(code)m\(run.text)\u{1B}[0m"
        }.joined()
    }
}

/// What the terminal can do.
enum Palette: Sendable, Hashable {
    case colours
    /// Bold and reversed only.
    case monochrome
    case none

    /// https://no-color.org. Without a terminal database only the terminal's name tells what it can do.
    init(_ environment: [String: String]) {
        let terminal = environment["TERM"] ?? ""
        if terminal.isEmpty || terminal == "dumb" || terminal == "unknown" {
            self = .none
        } else if environment["NO_COLOR"]?.isEmpty == false || terminal.hasPrefix("vt") || terminal.hasSuffix("-m")
            || terminal.hasSuffix("-mono")
        {
            self = .monochrome
        } else {
            self = .colours
        }
    }

    fileprivate func code(_ ink: Ink) -> String {
        switch (self, ink) {
        case (.none, _), (_, .plain): ""
        case (.colours, .soft): "2"
        case (.monochrome, .soft): ""
        case (_, .strong): "1"
        case (_, .chosen): "7"
        case (.colours, .good): "32"
        case (.colours, .warning): "33"
        case (.colours, .bad): "1;31"
        case (.colours, .goodBar): "1;30;42"
        case (.colours, .warningBar): "1;30;43"
        case (.colours, .badBar): "1;37;41"
        case (_, .unknownBar), (_, .goodBar), (_, .warningBar), (_, .badBar): "1;7"
        case (.monochrome, .good): ""
        case (.monochrome, .warning), (.monochrome, .bad): "1"
        }
    }
}

extension String {
    /// Names, logs and answers come from outside: control characters in them must not reach the terminal.
    var printable: String {
        guard unicodeScalars.contains(where: \.isTerminalControl) else { return self }
        return String(String.UnicodeScalarView(unicodeScalars.map { $0.isTerminalControl ? " " : $0 }))
    }

    /// Like ``printable``, but keeps line feeds and tabs.
    var printableLines: String {
        String(
            String.UnicodeScalarView(unicodeScalars.map { $0.isTerminalControl && $0 != "\n" && $0 != "\t" ? " " : $0 })
        )
    }
}
