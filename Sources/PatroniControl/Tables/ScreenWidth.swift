// Measures the display width of text, and truncates, pads or wraps text to fit.

extension StringProtocol {
    var displayWidth: Int { unicodeScalars.reduce(0) { $0 + $1.displayWidth } }

    /// Truncates the text to `width` and marks the cut with a tilde.
    func truncated(_ width: Int) -> String {
        if displayWidth <= width { return String(self) }
        var (out, room) = (String.UnicodeScalarView(), width - 1)
        for scalar in unicodeScalars {
            room -= scalar.displayWidth
            if room < 0 { break }
            out.append(scalar)
        }
        return width > 0 ? String(out) + "~" : ""
    }

    /// Truncates the text or pads it with spaces to exactly `width`.
    func padded(_ width: Int) -> String {
        let text = truncated(width)
        return text + String(repeating: " ", count: Swift.max(0, width - text.displayWidth))
    }

    /// Wraps the text into lines of at most `width`, breaking between words if possible.
    func wrapped(_ width: Int) -> [String] {
        let width = Swift.max(1, width)
        var (lines, line) = ([String](), "")
        for word in split(separator: " ") {
            if line.isEmpty {
                line = String(word)
            } else if line.displayWidth + 1 + word.displayWidth <= width {
                line += " " + word
            } else {
                lines.append(line)
                line = String(word)
            }
            while line.displayWidth > width {
                lines.append(String(line.unicodeScalars.prefix(width)))
                line = String(line.unicodeScalars.dropFirst(width))
            }
        }
        if !line.isEmpty || lines.isEmpty { lines.append(line) }
        return lines
    }
}

extension Unicode.Scalar {
    fileprivate var displayWidth: Int {
        switch value {
        case 0x0300...0x036F, 0x200B...0x200F, 0xFE00...0xFE0F: 0
        case 0x1100...0x115F, 0x2E80...0xA4CF, 0xAC00...0xD7A3, 0xF900...0xFAFF, 0xFF00...0xFF60, 0x1F300...0x1FAFF: 2
        default: 1
        }
    }
}
