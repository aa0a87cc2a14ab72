// The server operations that the model server of these tests does not model, each with its fixed result.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPorts
import PatroniSupport
import SystemPackage

extension ModelServer {
    func stopForUpgrade(keepingWALSendersOf members: [MemberName]) async throws(JobFailure) {
        try await stopKeepingWALSenders(of: members, requestBy: nil)
    }

    func stopKeepingWALSenders(of members: [MemberName], requestBy: Moment?) async throws(JobFailure) {
        try await stop(.fast, by: nil)
    }
    func terminateWALSenders(of members: [MemberName]) async {}
    func confirmClone(by deadline: Moment) async -> Bool { true }
    func resume(before end: Moment?) async -> Bool { true }
    func canReload(by deadline: Moment) async -> Bool { true }
    func stopWALReceiver(by deadline: Moment) async throws(JobFailure) { try await follow(.nobody, restart: false) }
    func checkLiveness(by deadline: Moment) async -> PrimaryLiveness { .noSignOfLife }
    func parameter(_ name: String, by deadline: Moment) async -> ParameterReading? { nil }
    func restartWALReceiver() async -> Bool { false }
    func isShuttingDown() async -> Bool { false }
    func isShutdownWaitingForSessions(ignoringWALSenders: Bool) async -> Bool { false }
    func waitForExit() async {}
    nonisolated func limitArchiver(skipping limit: StopSupervision.ArchiverLimit) {}
    func suspendSessions() async -> Bool { false }
    func resumeSessions() async {}
    func hasRunningProcesses() async -> Bool { false }
    func resumeReplay(by deadline: Moment) async {}
    func prewarm(_ replicas: [Member], by deadline: Moment) async {}
    func terminateSessionsBlockingReplay(by deadline: Moment) async {}
    func streamObstacle(from upstream: Upstream, by deadline: Moment) async -> StreamingFailure? { nil }
    func clone(_ plan: ClonePlan) async throws(JobFailure) { try await clone(from: plan.source) }
    func cloneObstacle(from remote: StandbyClusterSource) async -> String? { nil }
    func cloneObstacle(for plan: ClonePlan) async -> String? { nil }
    func canCloneWithoutLeader() async -> Bool { false }
    func copySlots(
        _ names: [String], from leader: Member, following upstream: Upstream
    ) async throws(JobFailure) { throw JobFailure("logical slots can't be copied here") }

    // MARK: lost WAL

    func preserveLostWAL(comparedWith leader: Upstream) async -> String? { nil }
    func divergedWALRecords(by deadline: Moment) async -> [DivergedWAL] { [] }
    func lostChanges(by deadline: Moment) async -> [LostChanges] { [] }
}

struct UnsupportedReplacer<Plan: ReplacementPlan>: DataReplacing {
    private let failure = JobFailure("the data of this server cannot be replaced")

    func check(_ plan: Plan, asLeader: Bool, _: MemberBackupSettings) async -> PrecheckReport {
        PrecheckReport(blockedBy: failure.explanation)
    }
    func stage(
        _ plan: Plan, timeline: Timeline, _: MemberBackupSettings, progress: @escaping @Sendable (String) -> Void
    )
        async throws(JobFailure) -> (timeline: Timeline, summary: String?)
    { throw failure }
    func prepareStop() async throws(JobFailure) { throw failure }
    func convert(_ plan: Plan) async throws(JobFailure) -> Plan { throw failure }
    func complete(_ plan: Plan) async -> Plan { plan }
    func stageBaseBackup(of leader: Member, _ plan: Plan, deletion: OldDataDeletion) async throws(JobFailure) -> Bool {
        throw failure
    }
    func stagingState() async -> StagingState { .empty }
    func activateStagedData() async throws(JobFailure) { throw failure }
    func discardStagedData() async throws(JobFailure) {}
    func recoverAfterAgentExit() async {}
}

extension UnsupportedReplacer: MajorUpgrading where Plan == MajorUpgrade {
    func findBinaries(_ request: UpgradeRequest, by deadline: Moment) async throws(JobFailure) -> FilePath? { nil }
    func useBinaries(in directory: FilePath) async throws(JobFailure) {}
    func deletePreUpgradeData() async {}
    var linker: any ReplicaLinking { self }
    func stageLinkedData(of leader: Member, _ plan: Plan, _ bundle: UpgradeBundle) async throws(JobFailure) {
        throw failure
    }
}

extension UnsupportedReplacer: ReplicaLinking {
    func obstacle(following leader: Member?) async -> String? { failure.explanation }
    func replay(to bundle: UpgradeBundle) async throws(JobFailure) {}
    func verifyStoppedReplica(for bundle: UpgradeBundle) async throws(JobFailure) {}
    func report(method: String?, isTentative: Bool) async {}
    func deleteBundle() async {}
}

extension UnsupportedReplacer: ClusterRestoring where Plan == ClusterRestore {
    func listPreviousData() async -> PrecheckReport { PrecheckReport() }
    func deletePreviousData() async -> PrecheckReport { PrecheckReport() }
}

extension ManagedServer {
    init(_ server: ModelServer) {
        self.init(
            server, upgrader: UnsupportedReplacer<MajorUpgrade>(), restorer: UnsupportedReplacer<ClusterRestore>())
    }
}
