// A PostgreSQL made of a few numbers: enough for the agent to lead it through its life.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import TestSupport

@testable import PatroniLoop
@testable import PatroniPostgres

/// The servers that can reach each other.
final class World: Sendable {
    private let servers = Mutex<[MemberName: ModelServer]>([:])
    subscript(name: MemberName?) -> ModelServer? { servers.withLock { all in name.flatMap { all[$0] } } }
    var all: [ModelServer] { servers.withLock { Array($0.values) } }
    func add(_ server: ModelServer) { servers.withLock { $0[server.name] = server } }

    private let agents = Mutex<[MemberName: Agent]>([:])
    private let unreachable = Mutex<Set<MemberName>>([])
    /// The agent of a member whose REST API can be reached.
    func agent(_ name: MemberName) -> Agent? {
        unreachable.withLock { $0.contains(name) } ? nil : agents.withLock { $0[name] }
    }
    func add(_ agent: Agent, as name: MemberName) { agents.withLock { $0[name] = agent } }
    func cutOff(_ name: MemberName) { unreachable.withLock { _ = $0.insert(name) } }

    /// What Citus' coordinator has been told, in order.
    private let notices = Mutex<[String]>([])
    var told: [String] { notices.withLock { $0 } }
    func hear(_ notice: String) { notices.withLock { $0.append(notice) } }
}

/// What goes wrong.
struct Troubles: Sendable {
    var startFails = false
    var startTakes: Duration = .zero
    /// The restore of a backup takes its time.
    var bootstrapHangs = false
    /// A fast stop doesn't end.
    var fastStopHangs = false
    var rejectsConnections = false
    /// The server is starting until it is restarted, as a former primary is.
    var isIsolated = false
    var storageStalls = false
    var checkpointHangs = false
    /// It is told, and not through when the time is up; nor does the server end by itself.
    var promotionHangs = false
    /// The server is silent, as under SIGSTOP, and its look does not even keep its deadline.
    var looksHang = false
    var suspensionTakes: Duration = .zero
    var comparingTakes: Duration = .zero
    var slotReconciliationTakes: Duration?
    /// A standby that receives nothing.
    var isCutOff = false
    var reachesOtherServers = true
    /// What is called off goes on regardless.
    var ignoresCancellation = false
    /// What a new client's write comes to.
    var writes = WriteReport.Outcome.written
    /// No trouble, but it takes part in a shutdown.
    var archives = false
}

actor ModelServer: AllServerCapabilities {
    enum Kind: Sendable { case stopped, primary, standby }

    nonisolated let name: MemberName
    nonisolated let changeEvents: AsyncStream<Void>
    private let exited: AsyncStream<Void>.Continuation
    private let world: World
    private let time = VirtualTime.current
    private(set) var kind = Kind.stopped
    private var control: ControlState?
    private(set) var timeline: UInt32 = 1
    /// Of the latest checkpoint.
    private var checkpointed: UInt32 = 1
    private(set) var position: UInt64 = 100
    private var upstream: MemberName?
    /// Of a standby cluster's leader.
    private(set) var followsRemote = false
    private(set) var upstreamAtStart: Upstream?
    private var checkpoint: ShutdownCheckpoint?
    private(set) var did: [String] = []
    private(set) var slotReconciliationCount = 0
    private(set) var synchronousNames = SynchronousStandbyNamesSource.configuredByOperator
    /// When it last began and ceased to accept writes.
    private(set) var primarySince: Moment?
    private(set) var primaryUntil: Moment?
    private var troubles = Troubles()

    static let identifier = SystemIdentifier("7000000000000000001")

    init(_ name: MemberName, _ world: World) {
        self.name = name
        self.world = world
        (changeEvents, exited) = AsyncStream.makeStream()
        world.add(self)
    }

    func trouble(_ change: @Sendable (inout Troubles) -> Void) { change(&troubles) }

    /// The other site has written so much more.
    func receiveFromRemote(_ bytes: UInt64) { if followsRemote { position += bytes } }

    /// A database that is there before the agent is.
    func place(_ kind: Kind, control: ControlState, timeline: UInt32 = 1, checkpointed: UInt32? = nil) {
        self.control = control
        self.timeline = timeline
        self.checkpointed = checkpointed ?? timeline
        become(kind)
    }

    func crash() {
        become(.stopped)
        exited.yield()
    }

    /// Nil when it has no positions to show.
    var answer: PeerResponse? {
        get async {
            await receive()
            if kind == .stopped || control == .shutDown { return nil }
            return PeerResponse(
                isInRecovery: kind == .standby, position: LSN(position),
                timeline: Timeline(timeline))
        }
    }

    private func become(_ kind: Kind) {
        if self.kind == .primary, kind != .primary { primaryUntil = time.now }
        if self.kind != .primary, kind == .primary { primarySince = time.now }
        self.kind = kind
        if kind == .primary { control = .inProduction }
        if kind == .standby { control = .inArchiveRecovery }
    }

    /// What the upstream has, a standby has too.
    private func receive() async {
        guard kind == .standby, !troubles.isCutOff, let source = world[upstream], source.name != name else { return }
        guard let tip = await source.tip, tip.timeline >= timeline, kind == .standby else { return }
        (timeline, position) = (tip.timeline, max(position, tip.position))
        checkpointed = timeline
    }

    var tip: (timeline: UInt32, position: UInt64)? { kind == .stopped ? nil : (timeline, position) }
    var hasReceived: UInt64 { get async { await receive(); return position } }
    func follows(_ other: MemberName) -> Bool { kind == .standby && upstream == other }

    // MARK: looking

    func observe(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerObservation {
        while troubles.looksHang { await time.sleep(until: time.now + .milliseconds(50)) }
        await receive()
        guard let control, let identifier = Self.identifier else {
            return ServerObservation(directory: .empty, status: .stopped)
        }
        let data = ControlData(
            systemIdentifier: identifier, state: control, timeline: Timeline(checkpointed), checkpoint: LSN(position))
        return ServerObservation(directory: .initialized(data), status: await status)
    }

    private var status: ServerStatus {
        get async {
            switch kind {
            case .stopped: return .stopped
            case _ where troubles.rejectsConnections || troubles.isIsolated: return .starting
            case .primary:
                return .running(
                    RunningServer(
                        recovery: .primary(position: LSN(position)), timeline: Timeline(timeline), version: 150_018))
            case .standby:
                let source = await world[upstream]?.kind
                let streams = (source == .primary || source == .standby || followsRemote) && !troubles.isCutOff
                let progress = StandbyProgress(
                    received: LSN(position), replayed: LSN(position), replicationState: streams ? "streaming" : nil)
                return .running(
                    RunningServer(recovery: .standby(progress), timeline: Timeline(timeline), version: 150_018))
            }
        }
    }

    func readStatusForRESTAPI(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerStatusQueryResult {
        let asked = time.now
        return ServerStatusQueryResult(
            status: await observe(leaderTimeline: leaderTimeline, by: deadline).status, requestedAt: asked)
    }

    // MARK: long tasks

    func bootstrap(_ settings: BootstrapSettings) async throws(JobFailure) {
        did.append("bootstrap")
        while troubles.bootstrapHangs, !Task.isCancelled { await time.sleep(until: time.now + .milliseconds(50)) }
        become(.primary)
    }
    func setAsideFailedBootstrap() async { control = nil }

    func clone(from source: Member?) async throws(JobFailure) {
        guard let tip = await world[source?.name]?.tip else { throw JobFailure("nothing to copy from") }
        did.append("clone from \(source?.name.text ?? "")")
        (timeline, position) = (tip.timeline, tip.position)
        control = .inArchiveRecovery
    }

    func removeDataDirectory() async throws(JobFailure) { control = nil }
    func invalidateDataDirectory() async throws(JobFailure) { control = nil }

    func start(_ start: StartupRole, timeout: Duration) async throws(JobFailure) {
        did.append("start")
        let end = time.now + troubles.startTakes
        while time.now < end {
            if Task.isCancelled, !troubles.ignoresCancellation { throw JobFailure("called off") }
            let time = time
            await Task { await time.sleep(until: time.now + .milliseconds(50)) }.value
        }
        if troubles.startFails { throw JobFailure("it does not start") }
        let isPrimary = if case .primary = start { true } else { false }
        if let refusal = JobToken.current.reasonToAbort(at: time.now, asPrimary: isPrimary) {
            throw JobFailure(refusal)
        }
        switch start {
        case .primary: become(.primary)
        case .standby(let upstream):
            (self.upstream, upstreamAtStart) = (upstream.member?.name, upstream)
            if case .remote = upstream { followsRemote = true } else { followsRemote = false }
            become(.standby)
        }
    }

    func stop(_ mode: StopMode, by deadline: Moment?) async throws(JobFailure) {
        guard kind != .stopped else { return }
        if let refusal = JobToken.current.reasonToAbort(at: time.now) { throw JobFailure(refusal) }
        did.append("stop \(mode.rawValue)")
        if mode == .fast { try await stopFast(by: deadline) }
        if kind != .stopped, control != .shutDown { control = kind == .primary ? .inProduction : .shutDownInRecovery }
        become(.stopped)
    }

    func isFenced() -> Bool { kind == .stopped || kind == .primary && control == .shutDown && checkpoint != nil }

    private func stopFast(by deadline: Moment?) async throws(JobFailure) {
        let end = deadline ?? time.now + .seconds(3600)
        while troubles.fastStopHangs, kind != .stopped {
            if time.now >= end || Task.isCancelled { throw JobFailure("it does not stop") }
            await time.sleep(until: time.now + .milliseconds(50))
        }
        guard kind == .primary else { return }
        // Nothing is written any more; the postmaster stays until its standbys have everything.
        primaryUntil = time.now
        checkpoint = ShutdownCheckpoint(location: LSN(position))
        control = .shutDown
        position += 10
        while time.now < end, kind != .stopped, !Task.isCancelled {
            var isMissed = false
            for other in world.all where other.name != name {
                if await other.follows(name), await other.hasReceived < position { isMissed = true }
            }
            if !isMissed { return }
            await time.sleep(until: time.now + .milliseconds(50))
        }
    }

    func checkpoint(by deadline: Moment) async throws(JobFailure) {
        while troubles.checkpointHangs, !Task.isCancelled, time.now < deadline {
            await time.sleep(until: time.now + .milliseconds(50))
        }
        did.append("checkpoint")
        if kind == .primary { position += 1 }
        checkpointed = timeline
    }

    func promote(
        _ claim: TimelineIDReservation, by deadline: Moment, onSignalled: @Sendable () async -> Void
    ) async throws(JobFailure) {
        guard kind == .standby else { throw JobFailure("not running") }
        if let refusal = JobToken.current.reasonToAbort(at: time.now, asPrimary: true) { throw JobFailure(refusal) }
        did.append("promote")
        await onSignalled()
        if troubles.promotionHangs {
            await time.sleep(until: min(deadline, time.now + .seconds(30)))
            throw JobFailure("the promotion timed out")
        }
        timeline = claim.newTimeline.rawValue
        become(.primary)
    }

    func suspend(onSignalled: @Sendable () async -> Void) async {
        await onSignalled()
        await time.sleep(until: time.now + troubles.suspensionTakes)
    }

    func divergence(from leader: Member) async -> Divergence {
        did.append("compare")
        await time.sleep(until: time.now + troubles.comparingTakes)
        return .none
    }
    func rewind(from leader: Member) async -> RewindOutcome { .rewound }
    func compareRecoverySettings(with upstream: Upstream, by deadline: Moment) async -> RecoverySettingsStatus {
        if troubles.isIsolated { return .endsIsolation }
        if case .remote = upstream { return followsRemote ? .upToDate : .needsReload }
        return upstream.member?.name == self.upstream && !followsRemote ? .upToDate : .needsReload
    }
    func configuredUpstream() async -> Upstream { Upstream(member: upstream.map(Member.init(name:))) }
    func follow(_ upstream: Upstream, restart: Bool) async throws(JobFailure) {
        if restart { troubles.isIsolated = false }
        self.upstream = upstream.member?.name
        if case .remote = upstream { followsRemote = true } else { followsRemote = false }
    }
    func reconnectWALReceiverNow() async {}
    func clone(from remote: StandbyClusterSource) async throws(JobFailure) {
        did.append("clone from \(remote.hosts ?? "")")
        control = .inArchiveRecovery
    }
    func rewind(from remote: StandbyClusterSource) async -> RewindOutcome { .rewound }
    func divergence(from remote: StandbyClusterSource) async -> Divergence { .none }
    func isArchiving(by deadline: Moment) async -> Bool { troubles.archives }
    func canSkipTimelines(by deadline: Moment) async -> Bool { troubles.archives }
    func streamingReplicaNames(by deadline: Moment) async -> [String] { [] }
    func isStorageWritable(by deadline: Moment) async -> Bool { !troubles.storageStalls }
    func hasRoom(by deadline: Moment) async -> Bool { true }
    nonisolated func isArchiverStalled() -> Bool { false }
    func isArchiveResponsive(by deadline: Moment) async -> Bool { true }
    func switchWALSegment(by deadline: Moment) async {}
    func archiveShutdownSegment(by deadline: Moment) async throws(JobFailure) { did.append("archive") }
    func shutdownCheckpoint(by deadline: Moment) async -> ShutdownCheckpoint? {
        control == .shutDown ? checkpoint : nil
    }
    func endOfWAL(by deadline: Moment) async -> LSN? { nil }
    func admitMembers(on hosts: [String]) async {}
    func setStandbyLeader(_ isStandbyLeader: Bool) async {}
    func setConfirmsDemotion(_ confirmsDemotion: Bool) async {}
    func apply(_ settings: PostgresSettings, cluster: ClusterSettings, force: Bool) async {}
    func reconcileSlots(_ wanted: SlotRequirements, by deadline: Moment) async {
        slotReconciliationCount += 1
        if let duration = troubles.slotReconciliationTakes { await time.sleep(until: time.now + duration) }
    }
    func history(of timeline: Timeline, by deadline: Moment) async -> TimelineHistory? { nil }
    func isServerRunning(onLeader leader: Member, silentSince: Moment, by deadline: Moment) async -> Bool {
        troubles.reachesOtherServers
    }
    func isReachable(_ member: Member, by deadline: Moment) async -> Bool { troubles.reachesOtherServers }
    func synchronousStatus(by deadline: Moment) async -> SynchronousStatus? { nil }
    func checkSource() async -> SourceReport? { nil }
    func checkHealth(members: [MemberName], _ freshness: Freshness) async -> MemberHealth { MemberHealth() }

    func probeWrite(_ trial: WriteProbeKind, by deadline: Moment) async -> WriteReport? {
        kind == .primary ? WriteReport(troubles.writes, at: time.wallTime) : nil
    }
    func setSynchronousNames(_ names: SynchronousStandbyNamesSource, by deadline: Moment) async {
        synchronousNames = names
    }
}
