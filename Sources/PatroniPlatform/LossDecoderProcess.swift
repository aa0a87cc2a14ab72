// Decodes the WAL of lost transactions in a child process, so that the row data in that WAL cannot crash the agent or
// exhaust its memory.

import Glibc
import PatroniClusterModel
import Synchronization
import SystemPackage

/// A child process that runs this executable as a WAL decoder and writes ``LostTransactionStreamEvent`` lines to a
/// pipe. The child is killed when this object is released.
package final class LossDecoderProcess: Sendable {
    /// The command-line argument that makes this executable run as the WAL decoder. It is followed by the directory
    /// that contains the saved WAL.
    package static let decoderModeArgument = "--decode-lost-wal"
    private static let maximumConcurrentDecoders = 4
    private static let runningDecoderCount = Atomic(0)

    private let process: ProcessHandle
    private let output: Pipe.End

    /// Starts a decoder and returns its output. The output is read on demand, so a slow reader blocks the decoder.
    package static func stream(_ tail: DivergedWAL) -> AsyncStream<[UInt8]> {
        do throws(Failure) {
            guard let directory = tail.preservedWALDirectory else {
                throw Failure(reason: "the diverged WAL was not preserved")
            }
            let decoder = try LossDecoderProcess(FilePath(directory))
            return AsyncStream(unfolding: { await offPool { decoder.read() } }, onCancel: { decoder.kill() })
        } catch {
            return AsyncStream { continuation in
                for event in [LostTransactionStreamEvent.missingChanges(error.reason), .end] {
                    continuation.yield(Array((event.line + "\n").utf8))
                }
                continuation.finish()
            }
        }
    }

    private struct Failure: Error { var reason: String }

    private init(_ directory: FilePath) throws(Failure) {
        guard Self.runningDecoderCount.load(ordering: .relaxed) < Self.maximumConcurrentDecoders else {
            throw Failure(
                reason:
                    "could not start the WAL decoder: \(Self.maximumConcurrentDecoders) decoders are already running")
        }
        guard let pipe = Pipe() else { throw Failure(reason: "could not start the WAL decoder: \(Errno.last)") }
        let environment = getenv("LD_LIBRARY_PATH").map { ["LD_LIBRARY_PATH": String(cString: $0)] } ?? [:]
        do throws(SpawnError) {
            // /proc/self/exe refers to the running version even after the package has been upgraded.
            process = try DetachedProcess.start(
                "/proc/self/exe", [Self.decoderModeArgument, directory.string], environment: environment,
                output: pipe.writeEnd.descriptor)
        } catch { throw Failure(reason: "\(error)") }
        pipe.writeEnd.close()
        output = pipe.readEnd
        Self.runningDecoderCount.add(1, ordering: .relaxed)
    }

    deinit {
        kill()
        Self.runningDecoderCount.subtract(1, ordering: .relaxed)
    }

    private func kill() { _ = try? process.send(SIGKILL) }

    /// Reads the next chunk of output, or returns nil at EOF. This call blocks.
    private func read() -> [UInt8]? {
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = Glibc.read(output.descriptor, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            return count > 0 ? Array(buffer[..<count]) : nil
        }
    }
}
