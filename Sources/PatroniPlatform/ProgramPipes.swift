// Transfers the standard input, output and error of a subprocess on a single polling thread.

import Glibc

/// The stdin, stdout and stderr pipes of one subprocess. All output is read, but output beyond the capture limit is not
/// stored.
final class ProgramPipes: Sendable {
    private let input: (ours: Pipe.End, theirs: Pipe.End, text: [UInt8])?
    private let stdoutPipe: Pipe?
    private let stderrPipe: Pipe?
    private let maximumCapturedBytes: Int
    private let copiesOutputToAgentStreams: Bool
    private let cancellationEvent: PollWakeUpEvent
    private let onOutput: (@Sendable (String) -> Void)?
    private let consumesErrorLine: (@Sendable (String) -> Bool)?

    /// Returns nil and sets errno if no file descriptors are available.
    init?(
        input: String?, stdoutPipe: ProgramOutput, onOutput: (@Sendable (String) -> Void)?,
        consumesErrorLine: (@Sendable (String) -> Bool)?
    ) {
        (self.onOutput, self.consumesErrorLine) = (onOutput, consumesErrorLine)
        guard let stop = PollWakeUpEvent() else { return nil }
        self.cancellationEvent = stop
        if let input {
            guard let pipe = Pipe() else { return nil }
            self.input = (pipe.writeEnd, pipe.readEnd, Array(input.utf8))
        } else {
            self.input = nil
        }
        switch stdoutPipe {
        case .captured(let limit): (self.maximumCapturedBytes, copiesOutputToAgentStreams) = (limit, false)
        case .capturedAndForwarded(let limit): (self.maximumCapturedBytes, copiesOutputToAgentStreams) = (limit, true)
        case .inherited:
            (self.stdoutPipe, stderrPipe, maximumCapturedBytes, copiesOutputToAgentStreams) = (nil, nil, 0, false)
            return
        }
        guard let output = Pipe(), let errors = Pipe() else { return nil }
        (self.stdoutPipe, self.stderrPipe) = (output, errors)
    }

    var childStdinDescriptor: Int32? { input?.theirs.descriptor }
    var childStdoutDescriptor: Int32? { stdoutPipe?.writeEnd.descriptor }
    var childStderrDescriptor: Int32? { stderrPipe?.writeEnd.descriptor }

    /// Closes the parent's copies of the pipe ends that the child uses. Otherwise the pipes would never reach EOF.
    func closeChildEnds() {
        input?.theirs.close()
        stdoutPipe?.writeEnd.close()
        stderrPipe?.writeEnd.close()
    }

    /// Stops the transfer and discards the remaining output.
    func cancel() { cancellationEvent.signal() }

    /// Writes the subprocess's input and reads its output until EOF. EOF occurs when the subprocess and all descendants
    /// have closed stdout and stderr.
    func communicate() async -> (output: String, errors: String) {
        let texts = await offPool {
            self.communicateBlocking(input: self.input?.ours, until: self.cancellationEvent.descriptor)
        }
        // Keep reading the pipes in the background. Otherwise a process that the script left running would get SIGPIPE
        // when it writes output.
        if copiesOutputToAgentStreams { Task { await offPool { _ = self.communicateBlocking(input: nil, until: -1) } } }
        return texts
    }

    /// Runs the transfer loop. Returns early if the descriptor `stop` becomes readable.
    private func communicateBlocking(input inputEnd: Pipe.End?, until stop: Int32) -> (output: String, errors: String) {
        var kept: [[UInt8]] = [[], []]
        var rest = input?.text[...] ?? []
        var (unfinishedLine, unfinishedError): ([UInt8], [UInt8]) = ([], [])
        var open = [stdoutPipe?.readEnd, stderrPipe?.readEnd, inputEnd]
        var buffer = [UInt8](repeating: 0, count: 32 * 1024)
        while open.contains(where: { $0 != nil }) {
            if rest.isEmpty {
                open[2]?.close()
                open[2] = nil
            }
            var waits = open.enumerated().map { index, end in
                pollfd(fd: end?.descriptor ?? -1, events: Int16(index == 2 ? POLLOUT : POLLIN), revents: 0)
            }
            waits.append(pollfd(fd: stop, events: Int16(POLLIN), revents: 0))
            if poll(&waits, 4, -1) < 0 { continue }
            if waits[3].revents != 0 { break }
            for index in 0..<3 where waits[index].revents != 0 {
                if index == 2 {
                    if !write(&rest, to: waits[2].fd) { open[2] = nil }
                } else if var bytes = read(from: waits[index].fd, &buffer) {
                    if index == 1 { bytes = removingConsumedLines(from: bytes, continuing: &unfinishedError) }
                    kept[index] += bytes.prefix(maximumCapturedBytes - kept[index].count)
                    if index == 0 { reportLines(in: bytes, continuing: &unfinishedLine) }
                    if copiesOutputToAgentStreams {
                        relay(bytes, to: index == 0 ? STDOUT_FILENO : STDERR_FILENO, until: stop)
                    }
                } else {
                    open[index] = nil
                }
            }
        }
        return (String(decoding: kept[0], as: UTF8.self), String(decoding: kept[1] + unfinishedError, as: UTF8.self))
    }

    private func removingConsumedLines(from bytes: ArraySlice<UInt8>, continuing line: inout [UInt8])
        -> ArraySlice<UInt8>
    {
        guard let consumesErrorLine else { return bytes }
        var remaining: [UInt8] = []
        for byte in bytes {
            line.append(byte)
            guard byte == UInt8(ascii: "\n") || line.count >= maximumCapturedBytes else { continue }
            if !consumesErrorLine(String(decoding: line.dropLast(), as: UTF8.self)) { remaining += line }
            line.removeAll(keepingCapacity: true)
        }
        return remaining[...]
    }

    private func reportLines(in bytes: ArraySlice<UInt8>, continuing line: inout [UInt8]) {
        guard let onOutput else { return }
        for byte in bytes {
            if byte == UInt8(ascii: "\n") {
                onOutput(String(decoding: line, as: UTF8.self))
                line.removeAll(keepingCapacity: true)
            } else if line.count < maximumCapturedBytes {
                line.append(byte)
            }
        }
    }

    /// Reads the available bytes. Returns nil at EOF.
    private func read(from descriptor: Int32, _ buffer: inout [UInt8]) -> ArraySlice<UInt8>? {
        let count = Glibc.read(descriptor, &buffer, buffer.count)
        if count < 0 { return errno == EINTR || errno == EAGAIN ? [] : nil }
        return count > 0 ? buffer[..<count] : nil
    }

    /// Copies the subprocess's output to `descriptor`. It polls before each write, so that a stalled log reader cannot
    /// block the cancellation of the subprocess.
    private func relay(_ bytes: ArraySlice<UInt8>, to descriptor: Int32, until stop: Int32) {
        var rest = bytes
        while !rest.isEmpty {
            var waits = [
                pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0),
                pollfd(fd: stop, events: Int16(POLLIN), revents: 0),
            ]
            if poll(&waits, 2, -1) < 0 { continue }
            guard waits[0].revents != 0, write(&rest, to: descriptor) else { return }
        }
    }

    /// Writes at most `PIPE_BUF` bytes, so that the write does not block once poll has reported the pipe as writable.
    /// Returns false if the reader has closed the pipe.
    private func write(_ rest: inout ArraySlice<UInt8>, to descriptor: Int32) -> Bool {
        let piece = rest.prefix(Int(PIPE_BUF))
        let count = piece.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
        if count < 0 { return errno == EINTR || errno == EAGAIN }
        rest = rest.dropFirst(count)
        return true
    }
}
