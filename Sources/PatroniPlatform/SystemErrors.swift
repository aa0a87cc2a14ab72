// The operating system's error numbers as values with their text.

import Glibc

/// An errno.
package struct Errno: Sendable, Hashable, Error, CustomStringConvertible {
    package let code: Int32

    package init(_ code: Int32) { self.code = code }

    /// What the last failed call left; read it at once.
    package static var last: Errno { Errno(errno) }

    package static let notFound = Errno(ENOENT)
    package static let noSuchProcess = Errno(ESRCH)

    /// The C library's words, e.g. "No such file or directory".
    package var description: String {
        var buffer = [CChar](repeating: 0, count: 256)
        guard strerror_r(code, &buffer, buffer.count) == 0 else { return "error \(code)" }
        return String(cString: buffer)
    }
}

extension String {
    init(cString buffer: [CChar]) {
        self.init(decoding: buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
