// The server operations that the simulator does not model, each with its fixed result.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPorts
import PatroniSupport

extension SimulatedServer {
    func checkSource() async -> SourceReport? { nil }
    func checkHealth(members: [MemberName], _ freshness: Freshness) async -> MemberHealth { MemberHealth() }
    func probeWrite(_ kind: WriteProbeKind, by deadline: Moment) async -> WriteReport? { nil }
    func isArchiving(by deadline: Moment) async -> Bool { false }
    func canSkipTimelines(by deadline: Moment) async -> Bool { true }
    func streamingReplicaNames(by deadline: Moment) async -> [String] { [] }
    nonisolated func limitArchiver(skipping limit: StopSupervision.ArchiverLimit) {}
    func switchWALSegment(by deadline: Moment) async {}
    func archiveShutdownSegment(by deadline: Moment) async throws(JobFailure) {}
    func checkLiveness(by deadline: Moment) async -> PrimaryLiveness { .noSignOfLife }
    func parameter(_ name: String, by deadline: Moment) async -> ParameterReading? { nil }
    func admitMembers(on hosts: [String]) async {}
    func setStandbyLeader(_ isStandbyLeader: Bool) async {}
    func setConfirmsDemotion(_ confirmsDemotion: Bool) async {}
    func isShutdownWaitingForSessions(ignoringWALSenders: Bool) async -> Bool { false }
    func waitForExit() async {}
    func suspendSessions() async -> Bool { false }
    func resumeSessions() async {}
    func canReload(by deadline: Moment) async -> Bool { true }
    func hasRunningProcesses() async -> Bool { false }
    func resumeReplay(by deadline: Moment) async {}
    func prewarm(_ replicas: [Member], by deadline: Moment) async {}
    func terminateSessionsBlockingReplay(by deadline: Moment) async {}
    func streamObstacle(from upstream: Upstream, by deadline: Moment) async -> StreamingFailure? { nil }
    func invalidateDataDirectory() async throws(JobFailure) { try await removeDataDirectory() }
    func clone(_ plan: ClonePlan) async throws(JobFailure) { try await clone(from: plan.source) }
    func cloneObstacle(from remote: StandbyClusterSource) async -> String? { nil }
    func cloneObstacle(for plan: ClonePlan) async -> String? { nil }
    func copySlots(
        _ names: [String], from leader: Member, following upstream: Upstream
    ) async throws(JobFailure) { throw JobFailure("logical slots can't be copied here") }

    // MARK: lost WAL

    func preserveLostWAL(comparedWith leader: Upstream) async -> String? { nil }
    func divergedWALRecords(by deadline: Moment) async -> [DivergedWAL] { [] }
    func lostChanges(by deadline: Moment) async -> [LostChanges] { [] }
}
