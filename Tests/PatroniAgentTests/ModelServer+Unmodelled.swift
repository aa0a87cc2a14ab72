// The server operations that the model server of these tests does not model, each with its fixed result.

import PatroniClusterModel
import PatroniHA
import PatroniPorts
import PatroniSupport
import SystemPackage

extension ModelServer {
    func stopKeepingWALSenders() async throws(JobFailure) { try await stop(.fast, by: nil) }
    func terminateWALSenders(of members: [MemberName]) async {}
    func confirmClone(by deadline: Moment) async -> Bool { true }
    func suspend() async {}
    func resume(before end: Moment?) async -> Bool { true }
    func stopWALReceiver(by deadline: Moment) async throws(JobFailure) { try await follow(.nobody, restart: false) }
    func rewind(from remote: StandbyClusterSource) async -> RewindOutcome { .postponed("there is no remote cluster") }
    func checkLiveness(by deadline: Moment) async -> PrimaryLiveness { .noSignOfLife }
    func parameter(_ name: String, by deadline: Moment) async -> ParameterReading? { nil }
    func hasRunningProcesses() async -> Bool { false }
    func resumeReplay(by deadline: Moment) async {}
    func streamObstacle(from upstream: Upstream, by deadline: Moment) async -> StreamingFailure? { nil }
    func cloneByBaseBackup(of leader: Member) async throws(JobFailure) { try await clone(from: leader) }
    func canCloneWithoutLeader() async -> Bool { false }
    func copySlots(
        _ names: [String], from leader: Member, following upstream: Upstream
    ) async throws(JobFailure) { throw JobFailure("logical slots can't be copied here") }

    // MARK: lost WAL

    func preserveLostWAL(comparedWith leader: Upstream) async {}
    func divergedWALRecords(by deadline: Moment) async -> [DivergedWAL] { [] }
    func lostChanges(by deadline: Moment) async -> [LostChanges] { [] }

    // MARK: major upgrades

    private static let upgradeFailure = JobFailure("this server cannot be upgraded")

    func checkUpgrade(_ request: UpgradeRequest, by deadline: Moment) async -> UpgradeReport {
        UpgradeReport([UpgradeFinding(.blocking, Self.upgradeFailure.explanation)])
    }
    func prepareUpgrade(
        _ request: UpgradeRequest, lastTimeline: Timeline?, by deadline: Moment
    ) async throws(JobFailure) { throw Self.upgradeFailure }
    func runPgUpgrade(by deadline: Moment) async throws(JobFailure) -> PgUpgradeResult { throw Self.upgradeFailure }
    func activateUpgradedCluster() async throws(JobFailure) {}
    func rollBackUpgrade() async throws(JobFailure) {}
    func recoverInterruptedUpgrade() async {}
    func analyze(by deadline: Moment) async throws(JobFailure) {}
    func findBinaries(_ request: UpgradeRequest, by deadline: Moment) async throws(JobFailure) -> FilePath? { nil }
    func useBinaries(in directory: FilePath) async throws(JobFailure) {}
    func cloneUpgradedCluster(
        from leader: Member, _ plan: MajorUpgrade, deletion: OldDataDeletion
    ) async throws(JobFailure) -> UpgradedCloneResult { throw Self.upgradeFailure }
    func deletePreUpgradeData() async {}
}
