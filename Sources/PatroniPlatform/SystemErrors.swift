// System error numbers as Swift errors.

import Glibc

/// An `errno` value.
package struct Errno: Sendable, Hashable, Error, CustomStringConvertible {
    package let code: Int32

    package init(_ code: Int32) { self.code = code }

    /// The current value of `errno`. Read it immediately after the failed call.
    package static var last: Errno { Errno(errno) }

    package static let notFound = Errno(ENOENT)
    package static let noSuchProcess = Errno(ESRCH)

    /// The C library's message, such as "No such file or directory".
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
