// Reads passwords from a terminal.

import Glibc

package enum SecretInput {
    /// Whether standard input is a terminal, so that the user can be prompted.
    package static var isAvailable: Bool { SystemInfo.isTerminal(STDIN_FILENO) }

    /// Reads a line from standard input without echo. Returns nil at EOF. This call blocks.
    package static func readLine() -> String? {
        var before = termios()
        guard tcgetattr(STDIN_FILENO, &before) == 0 else { return Swift.readLine() }
        var quiet = before
        quiet.c_lflag &= ~tcflag_t(ECHO)
        tcsetattr(STDIN_FILENO, TCSAFLUSH, &quiet)
        defer { tcsetattr(STDIN_FILENO, TCSAFLUSH, &before) }
        return Swift.readLine()
    }
}
