// Completes a point-in-time recovery without accepting connections.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// Replays a restored data directory to its recovery target and leaves it shut down on a new timeline.
///
/// The member does not hold the leader lock, so PostgreSQL must never accept writes, even if the agent dies. First a
/// postmaster replays the WAL and shuts down at the target. (Only a postmaster has a checkpointer, which recycles WAL.)
/// Then a single-user backend ends the recovery. An interrupted recovery keeps `recovery.signal` and continues at the
/// next start.
struct PointInTimeRecovery: Sendable {
    let server: LocalServer
    let binaries: PostgresBinaries
    let time: any TimeSource

    func run(to target: RecoveryTarget) async throws(JobFailure) {
        let files = server.files
        do throws(FileError) {
            try await changeFileUnlessJobCancelled(files.recoverySignal) { () throws(FileError) in
                let writer = ServerFileWriter(files: files)
                _ = try writer.createEmptyFileIfMissing(files.recoverySignal)
                _ = try writer.remove(files.standbySignal)
            }
        } catch { throw JobFailure(error.description) }
        let options = await commandLineOverrides()
        // Replay with a postmaster only if the target has a stop point (a time, LSN, name or transaction ID). Without a
        // stop point, `recovery_target_action` has no effect, and the postmaster would end recovery and accept writes.
        if target.hasStopPoint { try await replayToTarget(options: options) }
        try await endRecovery(options)
    }

    /// Returns command-line parameters that override the restored configuration files, because those files might come
    /// from another member.
    private func commandLineOverrides() async -> Parameters {
        let desired = ServerParameters.desired(server)
        var options = Parameters(ServerParameters.commandLineOptions(desired).map { ($0.name, $0.value) })
        options["hot_standby"] = "off"
        options["logging_collector"] = "off"
        options["log_destination"] = "stderr"
        options["unix_socket_directories"] = desired["unix_socket_directories"]
        options["hba_file"] = desired["hba_file"] ?? server.files.hbaFile.string
        options["ident_file"] = desired["ident_file"] ?? server.files.identFile.string
        let restored = OfflineSettingsReader(files: server.files, binaries: binaries)
        if await restored.value("restore_command", by: time.now + .seconds(60)) == "" {
            options["restore_command"] = server.restoreCommand
        }
        return options
    }

    private func launchConfiguration(_ options: Parameters) -> PostmasterLaunch {
        PostmasterLaunch(
            dataDirectory: server.files.dataDirectory, configurationFile: server.files.mainConfigurationFile,
            options: options.sorted)
    }

    private func replayToTarget(options: Parameters) async throws(JobFailure) {
        let launch = launchConfiguration(
            options.merging(["recovery_target_action": "shutdown", "archive_mode": "off"]))
        let postmaster: Postmaster
        do throws(PostmasterError) {
            postmaster = try await Postmaster.start(launch, binaries: binaries, time: time)
        } catch { throw JobFailure(error.description) }
        await postmaster.waitForExit()
        guard postmaster.hasExited else {
            // Stop the postmaster in a separate task, so that the cancellation of the current task does not interrupt
            // the wait for the shutdown.
            _ = await Task { await postmaster.stop(.immediate, by: time.now + .seconds(10)) }.value
            throw JobFailure("point-in-time recovery was cancelled")
        }
        guard postmaster.process.waitStatus == 0 else {
            let failure = FailedStartDiagnoser(
                launch: launch, binaries: binaries, version: server.version / 10000,
                currentLogfilesStampBeforeStart: await FailedStartDiagnoser.currentLogfilesStamp(
                    in: launch.dataDirectory))
            throw JobFailure(await failure.message(status: postmaster.process.waitStatus, by: time.now + .seconds(3)))
        }
    }

    private func endRecovery(_ options: Parameters) async throws(JobFailure) {
        let arguments = launchConfiguration(options.merging(["recovery_target_action": "promote"])).arguments
        let (data, name) = (server.files.dataDirectory, binaries.serverBinaryName)
        let environment = await offPool { Postmaster.environmentToIgnoreStalePID(in: data, programName: name) }
        let result: ProgramResult
        do throws(ProgramError) {
            result = try await binaries.run(
                .postgres, ["--single"] + arguments + ["template1"], environment: environment, by: .distantFuture)
        } catch { throw JobFailure(error.description) }
        if !result.isSuccess { throw JobFailure(result.errorSummary) }
    }
}
