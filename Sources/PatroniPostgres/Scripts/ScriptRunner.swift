// Runs the operator's scripts. Callbacks such as `on_start` run in the background. The agent waits for the hooks
// `pre_promote` and `before_stop`.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// Runs a member's callbacks and hooks with the current configuration.
actor ScriptRunner: RoleCallbacks {
    private let scope: String
    private let name: MemberName
    private let binaries: PostgresBinaries
    private let time: any TimeSource
    private let logger: Logger
    private var settings: PostgresSettings
    private var callbackTask: Task<Void, Never>?
    /// The running `on_reload` callback. It is tracked separately, because it neither terminates other callbacks nor is
    /// terminated by them (HA-306, HA-406).
    private var reloadCallbackTask: Task<Void, Never>?

    init(scope: String, name: MemberName, _ settings: PostgresSettings, time: any TimeSource, logger: Logger) {
        (self.scope, self.name) = (scope, name)
        self.settings = settings
        self.time = time
        self.logger = logger
        binaries = PostgresBinaries(binDirectory: settings.binDirectory, programNames: settings.binaryNames)
    }

    func update(_ settings: PostgresSettings) { self.settings = settings }

    // MARK: callbacks

    func didStart(as role: MemberRole) { startCallback("on_start", role) }
    func didStop(as role: MemberRole) { startCallback("on_stop", role) }
    func didRestart(as role: MemberRole) { startCallback("on_restart", role) }
    func didReload(as role: MemberRole) { startCallback("on_reload", role) }
    func didChangeRole(to role: MemberRole) { startCallback("on_role_change", role) }

    /// Starts `<command> <action> <role> <scope>` without waiting for it. A callback that is still running is first
    /// terminated with its children (HA-308).
    private func startCallback(_ action: String, _ role: MemberRole) {
        guard let command = settings.callbacks[action], !command.isEmpty else { return }
        guard let words = ParsedCommand(command) else {
            return logger.error("could not run callback \(action): could not parse command \"\(command)\"")
        }
        let isReload = action == "on_reload"
        let previous = isReload ? reloadCallbackTask : callbackTask
        previous?.cancel()
        let task = Task { [binaries, logger, scope] in
            // The new callback starts only after the previous one has exited.
            await previous?.value
            do throws(ProgramError) {
                let arguments = words.arguments + [action, role.callbackName, scope]
                _ = try await binaries.run(words.executable, arguments, output: .inherited, by: .distantFuture)
            } catch {
                if case .cancelled = error { return }
                logger.error("could not run callback \(action): \(error)")
            }
        }
        if isReload { reloadCallbackTask = task } else { callbackTask = task }
    }

    /// Waits until the running callbacks have exited.
    func waitForCallbacks() async {
        await callbackTask?.value
        await reloadCallbackTask?.value
    }

    // MARK: hooks

    /// Runs the `pre_promote` script. Returns an error message if it fails, which cancels the promotion (HA-309).
    func runPrePromote() async -> String? {
        guard let command = settings.prePromoteCommand, !command.isEmpty else { return nil }
        guard let words = ParsedCommand(command) else { return "could not parse command \"\(command)\"" }
        do throws(ProgramError) {
            let result = try await binaries.run(
                words.executable, words.arguments, output: .inherited, by: .distantFuture)
            return result.isSuccess ? nil : "pre_promote failed with \(result.termination)"
        } catch { return "could not run pre_promote: \(error)" }
    }

    /// Runs the `before_stop` script and ignores its result (HA-310). A hung script must not keep a primary running, so
    /// it gets half of the remaining time and at most one minute.
    func runBeforeStop(stopDeadline: Moment?) async {
        let limit = time.now + .seconds(60)
        let deadline = min(stopDeadline.map { time.now + ($0 - time.now) / 2 } ?? limit, limit)
        let command = settings.beforeStopCommand
        if let words = command.flatMap({ ParsedCommand($0) }) {
            _ = try? await binaries.run(words.executable, words.arguments, output: .inherited, by: deadline)
        }
        // A setup from an earlier release pauses PgBouncer in the hook.
        guard command?.contains("pooler stops") != true, time.now < deadline else { return }
        let file = await offPool(by: min(deadline, time.now + .seconds(1))) {
            [configured = settings.poolerFile, scope, name] in
            PoolerSettings.file(configured: configured, scope: scope, name: name.text)
        }
        guard let file = file ?? nil else { return }
        // A separate process keeps any failure of the pooler's code away from the agent.
        _ = try? await binaries.run(
            "/proc/self/exe", ["pooler", "stops", file.string], output: .inherited, by: deadline)
    }
}
