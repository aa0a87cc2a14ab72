// Restores and major upgrades of a model server. A restore yields a new timeline, and an upgrade a new system identifier.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// The data next to a member's data directory.
struct ModelStagedData {
    var state: StagingState
    var files: ModelDataDirectory?
    /// The timeline that a prepared upgrade will start on.
    var timeline: Timeline?
    var isLinked = false
}

struct SimulatedDataReplacer<Plan: ReplacementPlan>: DataReplacing {
    let server: SimulatedServer

    private var world: SimulationWorld { server.world }

    private var staged: ModelStagedData? {
        get { world.members[server.member].stagedData[Plan.kind] }
        nonmutating set {
            if !server.agentProcess.isDead { world.members[server.member].stagedData[Plan.kind] = newValue }
        }
    }

    private func work(for span: ClosedRange<Duration>) async throws(JobFailure) {
        guard await server.cancellableDelay(span) else { throw JobFailure("the step was cancelled") }
        if server.isDiskStalled { throw JobFailure("could not write to the disk") }
    }

    private func stagingState(of files: ModelDataDirectory, on timeline: Timeline) -> StagingState {
        Plan.kind == .restore ? .restored(timeline) : .converted(files.systemIdentifier)
    }

    func check(_ plan: Plan, asLeader: Bool, _: MemberBackupSettings) async -> PrecheckReport { PrecheckReport() }

    func stage(
        _ plan: Plan, timeline: Timeline, _: MemberBackupSettings, progress: @escaping @Sendable (String) -> Void
    )
        async throws(JobFailure) -> (timeline: Timeline, summary: String?)
    {
        staged = ModelStagedData(state: .incomplete)
        progress("copying")
        try await work(for: .milliseconds(500)...(.seconds(12)))
        let timeline = max(timeline, world.postgresServers[server.id].newestTimeline.next)
        if Plan.kind == .restore {
            let bytes = UInt64(world.random.integer(below: 300_000))
            let files = world.postgresServers.recoveredCopy(
                of: server.id, discarding: bytes, on: timeline, at: world.now)
            staged = ModelStagedData(state: .restored(timeline), files: files)
        } else {
            staged = ModelStagedData(state: .prepared, timeline: timeline)
        }
        return (timeline, nil)
    }

    func prepareStop() async throws(JobFailure) { try await work(for: .milliseconds(10)...(.seconds(1))) }

    func convert(_ plan: Plan) async throws(JobFailure) -> Plan {
        world.recordOperationStep()
        try await work(for: .milliseconds(100)...(.seconds(Plan.kind == .upgrade ? 20 : 1)))
        guard let old = world.postgresServers[server.id].files, old.state == .shutDown else {
            throw JobFailure("the primary did not shut down cleanly")
        }
        var committed: (any ReplacementPlan)?
        if var restore = plan as? ClusterRestore, case .restored(let timeline)? = staged?.state {
            restore.commit(
                .init(
                    restore.request, at: server.time.wallTime, timeline: timeline, previousTimeline: old.wal.timeline,
                    previousEnd: old.checkpoint))
            committed = restore
        } else if let upgrade = plan as? MajorUpgrade, let timeline = staged?.timeline,
            let files = world.postgresServers.upgradedCopy(of: server.id, on: timeline, at: world.now)
        {
            staged = ModelStagedData(state: .converted(files.systemIdentifier), files: files)
            var upgrade = upgrade.activatingDatabase(files.systemIdentifier, insteadOf: old.systemIdentifier)
            upgrade.oldTimeline = old.wal.timeline
            upgrade.linking?.bundle = SimulatedReplicaLinker.bundle(from: old, to: files)
            world.upgradeBundles[files.systemIdentifier] = files
            committed = upgrade
        }
        guard let committed = committed as? Plan else { throw JobFailure("no data is staged") }
        world.recordOperationStep()
        return committed
    }

    func complete(_ plan: Plan) async -> Plan {
        try? await work(for: .milliseconds(10)...(.seconds(5)))
        return plan
    }

    func stageBaseBackup(of leader: Member, _ plan: Plan, deletion: OldDataDeletion) async throws(JobFailure) -> Bool {
        if plan.hasCommitted(await stagingState()) { return true }
        staged = ModelStagedData(state: .incomplete)
        do {
            try await work(for: .seconds(1)...(.seconds(12)))
            guard let source = world.postgresServers.server(named: leader.name) else { throw JobFailure("no leader") }
            let files = try server.withPostgresServers { servers throws(ModelFailure) in
                try servers.baseBackup(of: source, for: server.id, at: world.now)
            }
            let state = stagingState(of: files, on: (plan as? ClusterRestore)?.switches.last?.timeline ?? Timeline(1))
            guard !plan.hasReplaced(world.postgresServers.controlData(of: files)), plan.hasCommitted(state) else {
                throw JobFailure("the base backup does not contain the new data")
            }
            staged = ModelStagedData(state: state, files: files)
        } catch {
            staged = nil
            throw JobFailure("\(error)")
        }
        return true
    }

    func stagingState() async -> StagingState { staged?.state ?? .empty }

    func activateStagedData() async throws(JobFailure) {
        await server.simulateDiskWrite(.milliseconds(5)...(.milliseconds(300)))
        guard let files = staged?.files else { throw JobFailure("no data is staged") }
        try server.withPostgresServers { servers throws(ModelFailure) in
            try servers.replaceData(on: server.id, with: files, at: world.now)
        }
        // As on a real member, the new data directory does not have the agent's state files.
        world.members[server.member].removeStateFiles()
        world.members[server.member].isUnconfirmedClone = staged?.isLinked == true
        staged = nil
        server.log("the staged data of the \(Plan.kind.name) has replaced the data directory")
        world.recordOperationStep()
    }

    func discardStagedData() async throws(JobFailure) {
        await server.simulateDiskWrite(.milliseconds(5)...(.milliseconds(300)))
        staged = nil
    }

    /// A prepared upgrade exists only in the memory of its agent.
    func recoverAfterAgentExit() async { if Plan.kind == .upgrade, staged?.files == nil { staged = nil } }
}

extension SimulatedDataReplacer: MajorUpgrading where Plan == MajorUpgrade {
    func findBinaries(_ request: UpgradeRequest, by deadline: Moment) async throws(JobFailure) -> FilePath? { nil }
    func useBinaries(in directory: FilePath) async throws(JobFailure) {}
    func deletePreUpgradeData() async {}

    var linker: any ReplicaLinking { SimulatedReplicaLinker(server: server) }

    func stageLinkedData(of leader: Member, _ plan: Plan, _ bundle: UpgradeBundle) async throws(JobFailure) {
        try await linker.verifyStoppedReplica(for: bundle)
        try await work(for: .milliseconds(200)...(.seconds(2)))
        guard let source = world.postgresServers.server(named: leader.name),
            var files = plan.newSystemIdentifier.flatMap({ world.upgradeBundles[$0] }), leader.name == plan.leader
        else { throw JobFailure("the leader has no bundle") }
        let current = try server.withPostgresServers { servers throws(ModelFailure) in
            try servers.baseBackup(of: source, for: server.id, at: world.now)
        }
        guard current.wal.contains(files.wal.promotionID) else { throw JobFailure("the leader has other data") }
        (files.state, files.wal) = (.shutDownInRecovery, current.wal)
        (files.minimumRecoveryEnd, files.minimumRecoveryTimeline) = (files.checkpoint, files.checkpointTimeline)
        files.newestTimelineWithHistoryFile = current.newestTimelineWithHistoryFile
        staged = ModelStagedData(state: .converted(files.systemIdentifier), files: files, isLinked: true)
        server.log("the replica has linked its files")
    }
}

extension SimulatedDataReplacer: ClusterRestoring where Plan == ClusterRestore {
    func listPreviousData() async -> PrecheckReport { PrecheckReport() }
    func deletePreviousData() async -> PrecheckReport { PrecheckReport() }
}

extension ManagedServer {
    init(_ server: SimulatedServer) {
        self.init(
            server, upgrader: SimulatedDataReplacer<MajorUpgrade>(server: server),
            restorer: SimulatedDataReplacer<ClusterRestore>(server: server))
    }
}
