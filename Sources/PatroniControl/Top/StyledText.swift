// Styled lines of text, and the escape sequences that render them on a terminal.

import PatroniSupport

/// The semantic style of a piece of text. The palette determines its colour.
enum TextStyle: Sendable, Hashable {
    case plain, strong, dim, good, warning, bad
    /// The styles of a full-width status bar.
    case goodStatusBar, warningStatusBar, badStatusBar, unknownStatusBar
    /// The selected row.
    case selected
}

struct StyledLine: Sendable, Hashable, ExpressibleByStringLiteral {
    struct StyledSpan: Sendable, Hashable {
        var text: String
        var style: TextStyle
    }

    var spans: [StyledSpan]

    init(_ text: String, _ style: TextStyle = .plain) {
        spans = [StyledSpan(text: text.withoutControlCharacters, style: style)]
    }
    init(stringLiteral value: String) { self.init(value) }

    static func + (left: StyledLine, right: StyledLine) -> StyledLine {
        var line = left
        line.spans += right.spans
        return line
    }

    var text: String { spans.map(\.text).joined() }

    /// Truncates the line to `width`.
    func truncated(_ width: Int) -> StyledLine {
        var (line, room) = (self, width)
        line.spans = spans.compactMap { run in
            if room <= 0 { return nil }
            defer { room -= run.text.displayWidth }
            return StyledSpan(text: run.text.truncated(room), style: run.style)
        }
        return line
    }

    func ansiText(using palette: TerminalPalette) -> String {
        spans.map { run in
            let code = palette.ansiCode(for: run.style)
            return code.isEmpty ? run.text : "\u{1B}[\(code)m\(run.text)\u{1B}[0m"
        }.joined()
    }
}

/// The text attributes that the terminal supports.
enum TerminalPalette: Sendable, Hashable {
    case colours
    /// Only bold and reverse video.
    case monochrome
    case none

    /// Selects the palette from `TERM`, without a terminal database, and respects `NO_COLOR` (https://no-color.org).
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

    fileprivate func ansiCode(for style: TextStyle) -> String {
        switch (self, style) {
        case (.none, _), (_, .plain): ""
        case (.colours, .dim): "2"
        case (.monochrome, .dim): ""
        case (_, .strong): "1"
        case (_, .selected): "7"
        case (.colours, .good): "32"
        case (.colours, .warning): "33"
        case (.colours, .bad): "1;31"
        case (.colours, .goodStatusBar): "1;30;42"
        case (.colours, .warningStatusBar): "1;30;43"
        case (.colours, .badStatusBar): "1;37;41"
        case (_, .unknownStatusBar), (_, .goodStatusBar), (_, .warningStatusBar), (_, .badStatusBar): "1;7"
        case (.monochrome, .good): ""
        case (.monochrome, .warning), (.monochrome, .bad): "1"
        }
    }
}

extension String {
    /// The string with control characters replaced by spaces. Names, logs and responses are untrusted and must not
    /// control the terminal.
    var withoutControlCharacters: String {
        guard unicodeScalars.contains(where: \.isTerminalControl) else { return self }
        return String(String.UnicodeScalarView(unicodeScalars.map { $0.isTerminalControl ? " " : $0 }))
    }

    /// Like ``withoutControlCharacters``, but keeps line feeds and tabs.
    var withoutControlCharactersKeepingLines: String {
        String(
            String.UnicodeScalarView(unicodeScalars.map { $0.isTerminalControl && $0 != "\n" && $0 != "\t" ? " " : $0 })
        )
    }
}
