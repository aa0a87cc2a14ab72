// Delivers Unix signals as an asynchronous stream.

import CPlatform
import Glibc

/// The signals that the process handles.
package enum ProcessSignal: Sendable, Hashable, CaseIterable {
    case hangUp, interrupt, quit, userOne, userTwo, terminate
    /// A child or an adopted orphan has exited.
    case childExited

    package var number: Int32 {
        switch self {
        case .hangUp: SIGHUP
        case .interrupt: SIGINT
        case .quit: SIGQUIT
        case .userOne: SIGUSR1
        case .userTwo: SIGUSR2
        case .terminate: SIGTERM
        case .childExited: SIGCHLD
        }
    }

    package init?(number: UInt8) {
        guard let signal = Self.allCases.first(where: { $0.number == Int32(number) }) else { return nil }
        self = signal
    }
}

/// Delivers signals as the elements of an asynchronous stream. Signal handlers are process-wide, so only one stream can
/// exist at a time.
///
/// A handler writes each signal to a pipe. Dispatch signal sources are not used, because they require the signals to be
/// ignored, and subprocesses inherit ignored signals. Handlers, in contrast, are reset to the default in a subprocess.
package enum SignalStream {
    /// Installs the handlers and ignores SIGPIPE. The stream buffers the newest 64 signals.
    package static func start(_ signals: [ProcessSignal]) throws(Errno) -> AsyncStream<ProcessSignal> {
        var ends: [Int32] = [-1, -1]
        guard cplatform_pipe(&ends) == 0 else { throw .last }
        let (reading, writing) = (Descriptor(ends[0]), Descriptor(ends[1]))
        // Both ends are non-blocking, so that a handler never blocks on a full pipe and the reader never blocks on an
        // empty one.
        for end in ends where fcntl(end, F_SETFL, O_NONBLOCK) != 0 { throw .last }
        let (stream, continuation) = AsyncStream.makeStream(
            of: ProcessSignal.self, bufferingPolicy: .bufferingNewest(64))
        listen(reading, continuation)
        cplatform_signal_ignore(SIGPIPE)
        for signal in signals {
            let code = cplatform_signal_to_descriptor(signal.number, writing.fd)
            if code != 0 { throw Errno(code) }
        }
        // This closure keeps the pipe's write end open until the stream terminates. The reader then gets EOF and stops.
        continuation.onTermination = { @Sendable _ in
            for signal in signals { cplatform_signal_default(signal.number) }
            withExtendedLifetime(writing) {}
        }
        return stream
    }

    /// Yields the pending signals, and keeps listening until the write end is closed.
    private static func listen(_ reading: Descriptor, _ continuation: AsyncStream<ProcessSignal>.Continuation) {
        DescriptorMonitor.shared.whenReadable(reading) {
            var bytes = [UInt8](repeating: 0, count: 64)
            let count = read(reading.fd, &bytes, bytes.count)
            if count == 0 { return continuation.finish() }
            for byte in bytes.prefix(max(0, count)) {
                if let signal = ProcessSignal(number: byte) { continuation.yield(signal) }
            }
            listen(reading, continuation)
        }
    }
}
