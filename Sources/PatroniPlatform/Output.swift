// Writes user-facing text that is not a log line, handling partial writes.

import Glibc

package enum Output {
    /// Writes the whole text, or as much as the reader accepts before it closes the descriptor.
    package static func write(_ text: String, to descriptor: Int32) {
        var bytes = Array(text.utf8)[...]
        while !bytes.isEmpty {
            let count = bytes.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            if count <= 0 { return }
            bytes = bytes.dropFirst(count)
        }
    }

    /// Writes one line to standard error.
    package static func printError(_ line: String) { write(line + "\n", to: STDERR_FILENO) }
}

extension SystemInfo {
    package static var isSuperuser: Bool { geteuid() == 0 }
}
