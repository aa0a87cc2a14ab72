// The entry point of the child process that decodes diverged WAL. `LossDecoderProcess` starts this process.

import Glibc
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

package struct LossDecoderProgram {
    private let directory: FilePath

    /// - Parameter arguments: The command line without the program name.
    package init?(_ arguments: [String]) {
        guard arguments.count == 2, arguments[0] == LossDecoderProcess.decoderModeArgument else { return nil }
        directory = FilePath(arguments[1])
    }

    package func start() -> Never {
        // Lower this process's CPU priority and make it the OOM killer's first target, to protect PostgreSQL and the
        // agent.
        _ = nice(10)
        let score = open("/proc/self/oom_score_adj", O_WRONLY)
        if score >= 0 { Output.write("1000", to: score) }
        let time = SystemClock()
        var (buffer, lastWrite) = ([UInt8](), time.now)
        DivergedWALDecoder.decode(directory) { event in
            let isOverdue = event == .keepAlive && time.now - lastWrite > .seconds(1)
            if event == .keepAlive, !isOverdue { return }
            buffer += event.line.utf8
            buffer.append(0x0A)
            guard isOverdue || event == .end || buffer.count >= 64 << 10 else { return }
            guard (try? DurableFile.append(buffer[...], to: STDOUT_FILENO, "standard output")) != nil else { exit(1) }
            (buffer, lastWrite) = ([], time.now)
        }
        exit(0)
    }
}
