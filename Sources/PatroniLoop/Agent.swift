// The agent beside one PostgreSQL server: takes turns until it is told to end.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// How the agent ended.
package enum AgentEnd: Sendable, Equatable {
    /// On request; PostgreSQL is stopped, or left alone in maintenance mode.
    case asked
    /// Going on could have damaged something; the reason has been logged.
    case halted(String)
}

/// One member of the cluster. All of its state is confined to this actor; long tasks run beside it and report back.
package actor Agent {
    /// What the agent is made of, for tests and the simulator to exchange.
    package struct Parts: Sendable {
        package var time: any TimeSource
        package var store: any ConfigurationStore
        package var server: ManagedServer
        package var members: any Peers
        package var callbacks: any RoleCallbacks
        package var logger: Logger
        /// Where health checks read what is going on.
        package var status: StatusHolder
        package var host: any AgentHost
        /// The rules that decide. The simulator breaks single rules to see whether it would notice.
        package var rules = Rules.tables
        /// Is told what the agent decides and believes.
        package var witness: (any AgentWitness)?
        /// Where the flight record is written.
        package var recorder: any FlightRecording = NoFlightRecord()
        /// Ends PostgreSQL with the lease when this agent can't.
        package var leaseGuard: any LeaseGuard = Unguarded()
        /// Nil: this is no part of a Citus cluster.
        package var citus: CitusPart?
        /// Distinguishes this process from other agents with the same member name.
        package var instance = AgentInstance(id: "", origin: "", since: WallTime(microseconds: 0))
        /// Notifies people of what has happened.
        package var notifier: any Notifier = NoNotifier()

        package init(
            time: any TimeSource, store: any ConfigurationStore, server: ManagedServer, members: any Peers,
            callbacks: any RoleCallbacks, logger: Logger, status: StatusHolder, host: any AgentHost
        ) {
            self.time = time
            self.store = store
            self.server = server
            self.members = members
            self.callbacks = callbacks
            self.logger = logger
            self.status = status
            self.host = host
        }
    }

    package nonisolated let parts: Parts
    let wakeUps = WakeUps()
    var pace: TurnPace
    var configuration: ConfigurationKeeper
    /// The cluster's half of the configuration in force. Every step reads it, so it doesn't have to be looked up.
    var settings: ClusterSettings { didSet { lease.isPaused = settings.isPaused } }

    /// What the rules remember from turn to turn.
    var memory = Memory()
    /// Until when this member may accept writes.
    var lease = LeaderLease() {
        didSet {
            passOn(oldValue)
            if lease.claim != oldValue.claim { noteLease() }
        }
    }
    var storeSight: StoreSight
    var serverSight: ServerSight
    var jobs = JobRunner()
    var requests = OperatorRequests()
    var contact: LeaderContact
    var synchronous = SynchronousStandbys()
    var notes = DataNotes()
    var journal = Journal()

    package init(parts: Parts, configuration: ConfigurationKeeper) {
        self.parts = parts
        self.configuration = configuration
        settings = configuration.cluster
        pace = TurnPace(at: parts.time.now)
        storeSight = StoreSight(parts.instance)
        serverSight = ServerSight(at: parts.time.now)
        contact = LeaderContact(at: parts.time.now)
        lease.isPaused = settings.isPaused
    }

    // MARK: what the agent knows, in short

    var cluster: Cluster? { storeSight.cluster }
    var look: ServerLook { serverSight.look }
    /// The long job under way. One that has ended counts until the rules know of its end.
    var job: JobUnderway? { jobs.current }
    var isShuttingDown: Bool { requests.isShuttingDown }
    var hasEnded: Bool { requests.hasEnded }
    var me: MemberName { configuration.effective.agent.name }
    var now: Moment { parts.time.now }
    var log: Logger { parts.logger }

    /// Takes turns until asked to end, or until going on would be wrong.
    package func run() async -> AgentEnd {
        let watchers = [watchStore(), watchServer()]
        defer { for watcher in watchers { watcher.cancel() } }
        record(.started(version: PatroniVersion.text))
        await recallSeal()
        await parts.server.upgrader.recoverInterruptedUpgrade()
        if await parts.host.hasHadOthers(in: local.postgres.dataDirectory) {
            notes.notedOthers(true)
            lease.hasHadOthers()
        }
        // Beside the first turns: a primary that was left running can't wait until the flight record is read.
        Task { journal.flight.recall(await parts.recorder.earlier()) }
        recallLoss()
        while !isShuttingDown {
            await stayAway()
            let began = now
            if requests.isReloadRequested { await reload() }
            pace.turnBegins(at: began)
            parts.status.expectTurn(by: began + settings.loopWait)
            switch await turn() {
            case .halt(let reason, let purpose):
                await close()
                await shutDown(purpose, isHalted: true)
                return .halted(reason.text(me))
            case .settled(let again):
                await attendToRequests()
                if pace.isSpinning, !isShuttingDown { await parts.time.sleep(until: began + TurnPace.brake) }
                let longest = min(settings.loopWait, lease.renewalPause(ttl: settings.ttl) ?? settings.loopWait)
                let pause = min(again ?? longest, attendToSchedule() ?? longest, longest)
                await rest(until: began + pause)
                if pause < .milliseconds(100) { pace.rulesWantedTurn() }
            }
        }
        await close()
        await shutDown()
        return .asked
    }

    /// From here on operators' requests are refused at once.
    private func close() async {
        requests.end()
        parts.host.enter(.stopping)
        await attendToRequests()
    }

    /// End after the current turn, cleanly.
    package func requestShutdown() {
        requests.shutDown()
        // Before anything else ends (HA-011).
        parts.host.enter(.stopping)
        wakeUps.wake(.signal)
    }

    /// For observers outside the loop: does it turn, and how many jobs has it begun?
    package var pulse: (isTurning: Bool, jobs: Int) {
        (now - pace.lastTurn <= settings.ttl + settings.loopWait, jobs.count)
    }

    /// The REST API follows the configuration; it needs the agent to exist first.
    package func use(_ service: any StatusService) { parts.status.use(service) }

    /// Sleeps, but not through a request to end.
    func pause(until deadline: Moment) async {
        if !isShuttingDown { await wakeUps.wait(until: deadline, time: parts.time) }
    }

    /// What the configuration file says, as far as it was accepted.
    package var local: AgentConfiguration { configuration.effective.agent }

    /// Read the configuration file again before the next turn.
    package func requestReload() {
        requests.reload(true)
        parts.host.enter(.reloading)
        wakeUps.wake(.signal)
    }

    private func watchStore() -> Task<Void, Never> {
        let changes = parts.store.changes
        return Task { for await change in changes { self.noticed(change) } }
    }

    private func watchServer() -> Task<Void, Never> {
        let exits = parts.server.monitor.exits
        return Task { [wakeUps] in for await _ in exits { wakeUps.wake(.postgres) } }
    }

    /// Which changes in the store start a turn (DCS-104): the leader, settings and requests, and what the leader itself reports.
    private func noticed(_ change: StoreChange) {
        switch change {
        case .leader: wakeUps.wake(.leaderKey)
        case .configuration, .failover, .sync, .initialize, .upgrade, .missedSome: wakeUps.wake(.stored)
        // Permanent slots on a standby follow the leader's, so that after a failover their consumers get little twice.
        case .status: if cluster?.leader?.name != me, cluster?.hasPermanentSlots == true { wakeUps.wake(.stored) }
        case .member(let name):
            if name == me { return }
            // A new member needs a slot.
            if cluster?.hasMember(name) != true { return wakeUps.wake(.member) }
            // While this standby streams from the leader, the leader's reports tell it nothing new.
            let isStreaming = look.status.running?.isStreaming == true
            let isAwaited = name == cluster?.leader?.name && !isStreaming
            let isCounted = (settings.managesSynchronousStandbys || settings.sealsAlways) && cluster?.leader?.name == me
            // The member may miss the leader, too, or have sealed.
            let isInDoubt = contact.silence.missed(at: now) != nil
            if isAwaited || isCounted || isInDoubt { Task { await self.reconsider(name) } }
        }
    }

    /// Another member has changed its key. If more than its position is new, a turn starts now: the leader has become a primary,
    /// or the synchronous standbys have to change.
    private func reconsider(_ name: MemberName) async {
        let known = cluster?.member(name)
        guard let read = try? await parts.store.readCluster(by: now + .seconds(1)) else { return }
        if read.member(name)?.standing != known?.standing { wakeUps.wake(.member) }
    }
}

extension Member {
    /// The member without its positions, which change all the time.
    fileprivate var standing: Member {
        var member = self
        (member.position, member.receivedPosition, member.replayedPosition) = (nil, nil, nil)
        member.replicationState = nil
        return member
    }
}
