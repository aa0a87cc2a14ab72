// Translates SwiftNIO errors into messages for administrators.

import Glibc
import NIOCore
import NIOPosix
import NIOSSL

extension HTTPFailure {
    init(_ error: any Error, target: String) {
        switch error {
        case let failure as HTTPFailure: self = failure
        case let error as NIOConnectionError: self = .cannotConnect("\(target): \(Self.reason(error))")
        case let error as IOError:
            let text = Self.text(errno: error.errnoCode)
            // Report `cannotConnect` only for errors that occur while connecting, because callers rely on it to mean
            // that the request was not sent. EHOSTUNREACH and ENETUNREACH can also end an established connection.
            self =
                error.errnoCode == ECONNREFUSED
                ? .cannotConnect("\(target): \(text)") : .connectionBroken("\(target): \(text)")
        case let error as ChannelError:
            if case .connectTimeout = error {
                self = .cannotConnect("\(target): connection timed out")
            } else {
                self = .connectionBroken("\(target): the connection was closed (\(error))")
            }
        case let error as NIOSSLExtraError: self = .tlsFailed("\(target): \(error.description)")
        // The server closed the connection abruptly, and it might already have read the request.
        case NIOSSLError.uncleanShutdown: self = .connectionBroken("\(target): the connection was closed unexpectedly")
        case is NIOSSLError, is BoringSSLError: self = .tlsFailed("\(target): \(TLSErrorMessages.explain(error))")
        case is CancellationError: self = .timedOut("\(target): the request was cancelled")
        default: self = .connectionBroken("\(target): \(error)")
        }
    }

    private static func reason(_ error: NIOConnectionError) -> String {
        if let failure = error.connectionErrors.last {
            if let io = failure.error as? IOError { return text(errno: io.errnoCode) }
            if case .connectTimeout? = failure.error as? ChannelError { return "connection timed out" }
            return "\(failure.error)"
        }
        return "could not resolve host name \"\(error.host)\""
    }

    private static func text(errno number: CInt) -> String {
        var buffer = [CChar](repeating: 0, count: 128)
        return buffer.withUnsafeMutableBufferPointer { space in
            guard let start = space.baseAddress, strerror_r(number, start, space.count) == 0 else {
                return "error \(number)"
            }
            return String(cString: start)
        }
    }
}
