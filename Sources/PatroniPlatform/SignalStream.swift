// Signals as a stream of values.

import CPlatform
import Glibc

/// The signals the program listens to.
package enum ProcessSignal: Sendable, Hashable, CaseIterable {
    case hangUp, interrupt, quit, userOne, userTwo, terminate
    /// A child of ours, or one that we inherited, has ended.
    case childEnded

    package var number: Int32 {
        switch self {
        case .hangUp: SIGHUP
        case .interrupt: SIGINT
        case .quit: SIGQUIT
        case .userOne: SIGUSR1
        case .userTwo: SIGUSR2
        case .terminate: SIGTERM
        case .childEnded: SIGCHLD
        }
    }

    package init?(number: UInt8) {
        guard let signal = Self.allCases.first(where: { $0.number == Int32(number) }) else { return nil }
        self = signal
    }
}

/// Turns signals into values. One stream at a time for the whole process, as signal handlers are.
///
/// A handler that writes to a pipe, rather than ignoring the signals and asking Dispatch: programs we start get the
/// defaults back by themselves, an ignored signal would stay ignored in them.
package enum SignalStream {
    /// Starts listening; the stream keeps the newest 64 signals. SIGPIPE is ignored from now on.
    package static func start(_ signals: [ProcessSignal]) throws(Errno) -> AsyncStream<ProcessSignal> {
        var ends: [Int32] = [-1, -1]
        guard cplatform_pipe(&ends) == 0 else { throw .last }
        let (reading, writing) = (Descriptor(ends[0]), Descriptor(ends[1]))
        // A handler must never wait, even when the pipe is full; nor may the reader wait for another signal.
        for end in ends where fcntl(end, F_SETFL, O_NONBLOCK) != 0 { throw .last }
        let (stream, continuation) = AsyncStream.makeStream(
            of: ProcessSignal.self, bufferingPolicy: .bufferingNewest(64))
        listen(reading, continuation)
        cplatform_signal_ignore(SIGPIPE)
        for signal in signals {
            let code = cplatform_signal_to_descriptor(signal.number, writing.fd)
            if code != 0 { throw Errno(code) }
        }
        // Keeps the writing end open until the stream ends; closing it ends the watch.
        continuation.onTermination = { @Sendable _ in
            for signal in signals { cplatform_signal_default(signal.number) }
            withExtendedLifetime(writing) {}
        }
        return stream
    }

    /// Hands over what has come, and waits for more until the writing end is closed.
    private static func listen(_ reading: Descriptor, _ continuation: AsyncStream<ProcessSignal>.Continuation) {
        DescriptorWatch.shared.once(reading) {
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
