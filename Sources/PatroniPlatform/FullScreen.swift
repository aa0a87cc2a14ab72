// The whole terminal for one program, and the keys that are pressed there.

import CPlatform
import Glibc

/// Standard input and output, when both are a terminal.
package enum FullScreen {
    package struct Size: Sendable, Hashable {
        package var columns: Int
        package var rows: Int

        package init(columns: Int, rows: Int) {
            self.columns = columns
            self.rows = rows
        }
    }

    /// Nil: standard input is no terminal, or the terminal doesn't answer.
    package static var size: Size? {
        guard isatty(STDIN_FILENO) == 1 else { return nil }
        var (columns, rows): (Int32, Int32) = (0, 0)
        guard cplatform_screen_size(&columns, &rows) == 0 else { return nil }
        // A serial line does not know its size.
        return columns > 0 && rows > 0 ? Size(columns: Int(columns), rows: Int(rows)) : Size(columns: 80, rows: 24)
    }

    /// From now on the terminal is ours; it is given back at the end of the process at the latest, also when a signal ends it.
    package static func take() throws(Errno) {
        let code = cplatform_screen_enter()
        if code != 0 { throw Errno(code) }
    }

    package static func giveBack() { cplatform_screen_restore() }

    /// What was typed, as the terminal sends it: one key at once, or more when they were quick. Nil: the terminal is gone.
    package static func typed() async -> [UInt8]? {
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
