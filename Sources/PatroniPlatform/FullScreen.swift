// Full-screen terminal mode and keyboard input.

import CPlatform
import Glibc

/// Controls the terminal if both standard input and standard output are terminals.
package enum FullScreen {
    package struct Size: Sendable, Hashable {
        package var columns: Int
        package var rows: Int

        package init(columns: Int, rows: Int) {
            self.columns = columns
            self.rows = rows
        }
    }

    /// The terminal's size, or nil if standard input is not a terminal or the size query fails.
    package static var size: Size? {
        guard isatty(STDIN_FILENO) == 1 else { return nil }
        var (columns, rows): (Int32, Int32) = (0, 0)
        guard cplatform_screen_size(&columns, &rows) == 0 else { return nil }
        // A serial line reports a size of zero.
        return columns > 0 && rows > 0 ? Size(columns: Int(columns), rows: Int(rows)) : Size(columns: 80, rows: 24)
    }

    /// Switches the terminal to full-screen mode. The original mode is restored automatically when the process exits,
    /// even if a signal terminates it.
    package static func enter() throws(Errno) {
        let code = cplatform_screen_enter()
        if code != 0 { throw Errno(code) }
    }

    package static func restore() { cplatform_screen_restore() }

    /// Returns the raw bytes of one or more key presses, or nil if the terminal was closed.
    package static func readInput() async -> [UInt8]? {
        await offPool {
            var bytes = [UInt8](repeating: 0, count: 64)
            while true {
                let count = read(STDIN_FILENO, &bytes, bytes.count)
                if count > 0 { return Array(bytes.prefix(count)) }
                if count == 0 || errno != EINTR { return nil }
            }
        }
    }
}
