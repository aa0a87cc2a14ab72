// The init process (PID 1) of a container. It reaps orphans, forwards signals and restarts a killed agent.

import CPlatform
import Glibc
import PatroniSupport
import SystemPackage

/// Runs as PID 1 and starts the same executable again as a child process, which becomes the agent. Init and the agent
/// must be separate processes, because init reaps every child and would consume the exit statuses of the agent's
/// subprocesses.
package struct ContainerInit: Sendable {
    /// A killed agent is restarted only if it had run for at least this long. Otherwise the container exits, so that
    /// the container runtime restarts it with backoff.
    static let minimumAgentUptimeForRestart = Duration.seconds(10)
    /// How long init waits for PostgreSQL to shut down if the agent has exited without stopping it, as happens in
    /// maintenance mode.
    static let postgresShutdownTimeout = Duration.seconds(60)

    private let executable: FilePath
    private let commandLine: [String]
    private let time: any TimeSource

    /// Uses this process's executable and command line.
    package init(time: any TimeSource = SystemClock()) {
        let this: FilePath = "/proc/self/exe"
        // Prefer the resolved path of the executable, because it gives the child the correct process name. Use
        // /proc/self/exe if the resolved path is inaccessible or deleted.
        executable = FileReading.linkTarget(this).flatMap { FileReading.exists($0) ? $0 : nil } ?? this
        commandLine = CommandLine.arguments
        self.time = time
    }

    private struct Agent {
        var pid: Int32
        var startedAt: Moment
    }

    private enum State {
        case running(Agent)
        /// The agent has received a termination signal.
        case stopping(Agent)
        /// The agent has exited, and init is waiting only for the postmasters with these PIDs to shut down.
        case waitingForPostgresShutdown(status: Int32, servers: [Int32])

        var agent: Agent? {
            switch self {
            case .running(let agent), .stopping(let agent): agent
            case .waitingForPostgresShutdown: nil
            }
        }
    }

    /// Runs until the agent and PostgreSQL have exited. Returns the agent's exit code, or 128 plus the number of the
    /// signal that killed it.
    package func run() async -> Int32 {
        let signals: AsyncStream<ProcessSignal>
        var state: State
        do throws(Errno) {
            signals = try SignalStream.start(ProcessSignal.allCases)
            state = .running(try startAgent())
        } catch {
            Self.log("could not start the agent: \(error)")
            return 1
        }
        for await signal in signals {
            if signal != .childExited {
                guard let agent = state.agent else { continue }
                // Signalling by PID is safe, because the PID cannot be reused until the agent has been reaped.
                kill(agent.pid, signal.number)
                if signal.terminatesAgent { state = .stopping(agent) }
                continue
            }
            if let status = reapExitedChildren(&state) { return status }
        }
        return 1
    }

    private func startAgent() throws(Errno) -> Agent {
        // The C strings are never freed, because they are needed for the lifetime of this process.
        let arguments = commandLine.map { strdup($0) } + [nil]
        var pid: Int32 = 0
        let code = arguments.withUnsafeBufferPointer { list in
            list.baseAddress.map { base in
                cplatform_spawn_detached(executable.string, base, cplatform_environment(), -1, -1, -1, &pid)
            } ?? EINVAL
        }
        if code != 0 { throw Errno(code) }
        return Agent(pid: pid, startedAt: time.now)
    }

    /// Reaps all exited children. Returns the container's exit status once the agent and PostgreSQL have both exited,
    /// and otherwise nil.
    private func reapExitedChildren(_ state: inout State) -> Int32? {
        while true {
            if case .waitingForPostgresShutdown(let status, let servers) = state, servers.isEmpty { return status }
            var status: Int32 = 0
            let pid = waitpid(-1, &status, WNOHANG)
            if pid < 0, errno == EINTR { continue }
            guard pid > 0 else { return nil }
            if case .waitingForPostgresShutdown(let status, let servers) = state {
                state = .waitingForPostgresShutdown(status: status, servers: servers.filter { $0 != pid })
            } else if let agent = state.agent, agent.pid == pid {
                state = handleAgentExit(agent, signal: status & 0x7F, code: (status >> 8) & 0xFF, state)
            }
        }
    }

    private func handleAgentExit(_ agent: Agent, signal: Int32, code: Int32, _ state: State) -> State {
        if signal != 0, case .running = state, time.now - agent.startedAt >= Self.minimumAgentUptimeForRestart {
            Self.log("the agent was terminated by signal \(signal); restarting it without restarting PostgreSQL")
            do throws(Errno) { return .running(try startAgent()) } catch {
                Self.log("could not start the agent: \(error)")
            }
        }
        let status = signal == 0 ? code : 128 + signal
        let children = ProcessTable.children(of: SystemInfo.processID)
        let servers = children.filter { Self.isPostmaster($0.pid) }
        // Send SIGTERM to all children other than postmasters, such as the background jobs of a script, because the
        // container is about to exit.
        for process in children where !servers.contains(process) { kill(process.pid, SIGTERM) }
        for server in servers {
            Self.log(
                "the agent has exited but PostgreSQL (PID \(server.pid)) is still running; requesting a fast shutdown")
            kill(server.pid, SIGINT)
        }
        if !servers.isEmpty {
            Task { [time] in
                await time.sleep(until: time.now + Self.postgresShutdownTimeout)
                Self.log(
                    "PostgreSQL did not stop within \(Self.postgresShutdownTimeout.wholeSeconds) s; exiting anyway"
                )
                exit(status)
            }
        }
        return .waitingForPostgresShutdown(status: status, servers: servers.map(\.pid))
    }

    /// Returns whether the process's working directory has a postmaster.pid that contains its PID.
    private static func isPostmaster(_ pid: Int32) -> Bool {
        let file = try? FileReading.text(FilePath("/proc/\(pid)/cwd/postmaster.pid"), limit: 4096)
        return file?.split(separator: "\n").first.flatMap { Int32($0) } == pid
    }

    private static func log(_ text: String) { Output.printError("patroni (process \(SystemInfo.processID)): \(text)") }
}

extension ProcessSignal {
    fileprivate var terminatesAgent: Bool {
        switch self {
        case .interrupt, .quit, .terminate: true
        case .hangUp, .userOne, .userTwo, .childExited: false
        }
    }
}
