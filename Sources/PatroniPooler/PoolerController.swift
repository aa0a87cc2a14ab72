// The service that routes one PgBouncer to the primary. It gathers the facts for `Routing`, and applies the result.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

package struct PoolerError: Error, CustomStringConvertible {
    package var description: String
}

package actor PoolerController {
    private static let tickInterval = Duration.milliseconds(300)
    /// A shorter fault is not reported, because every failover and restart causes some.
    private static let reportingDelay = Duration.seconds(10)
    /// Longer than the `server_connect_timeout` that the setup writes.
    private static let loginTime = Duration.seconds(3)

    private let settings: PoolerSettings
    private let files: StateFiles
    private let directory: MemberDirectory
    private let pgBouncer: PgBouncer
    private let applier: RouteApplier
    private let time: any TimeSource
    private let log: Logger

    private var routing: Routing
    private var route = Route.undecided
    private var event = PendingValue<Void>()
    private var memberTasks: [PoolerMember: Task<Void, Never>] = [:]
    private var targetTask: (server: Endpoint, task: Task<Void, Never>)?
    /// The announcements that wait for PgBouncer to be paused.
    private var announcements: [PendingValue<Void>] = []
    private var needsReload = false
    /// PgBouncer gets no route while it has no rules, so that its pod does not become ready and reject every client.
    private var awaitsRules: Bool
    private var changedPasswords = ChangedPasswords()
    /// The last error of each periodic activity.
    private var failures: [String: (reason: String, since: Moment)] = [:]

    /// This call blocks.
    package init(_ settings: PoolerSettings, time: any TimeSource = SystemClock(), log: Logger) throws(PoolerError) {
        do { directory = try MemberDirectory(settings, agent: try settings.loadAgent(), time: time) } catch {
            throw PoolerError(description: "\(error)")
        }
        (self.settings, self.time, self.log, files) = (settings, time, log, StateFiles(settings))
        pgBouncer = PgBouncer(socket: settings.consoleSocket, time: time)
        applier = RouteApplier(pgBouncer, files, log: log)
        let rules = (try? FileReading.text(files.clientRules)) ?? ""
        awaitsRules = settings.authUser != nil && rules.isEmpty
        routing = Routing(
            settings, target: files.readTarget(), isStopped: !FileReading.exists(files.target), at: time.now)
    }

    /// Undoes what a controller that has crashed might have left in PgBouncer.
    package static func releasePgBouncer(_ settings: PoolerSettings) async {
        let pgBouncer = PgBouncer(socket: settings.consoleSocket, time: SystemClock())
        try? await pgBouncer.reload(sparingLogins: true)
        try? await pgBouncer.resume()
    }

    /// Runs until the process exits. `onProgress` is called several times per second.
    package func run(onProgress: @Sendable () -> Void) async throws(PoolerError) {
        do throws(SocketError) {
            try await SocketStream.listen(on: settings.listenHost, port: settings.port) { connection in
                Task { await self.serve(connection) }
            }
        } catch { throw PoolerError(description: "\(error)") }
        Task { await followMembers() }
        if settings.hasLocalServer {
            Task { await mirrorLocalServer() }
        } else if settings.authUser != nil {
            Task { await mirrorRules() }
        }
        while true {
            onProgress()
            event = PendingValue()
            await reconcile()
            _ = await event.value(by: time.now + Self.tickInterval, time: time)
        }
    }

    private func record(_ change: (inout Routing, Moment) -> Void) {
        change(&routing, time.now)
        event.resolve(())
    }

    /// Only this method pauses, reloads and resumes PgBouncer, so that these commands never overlap.
    private func reconcile() async {
        let waiting = exchange(&announcements, with: [])
        route = routing.route(at: time.now)
        if let target = routing.target, target != targetTask?.server {
            targetTask?.task.cancel()
            targetTask = (target, Task { await watch(target) })
        }
        await attempt("update PgBouncer") { () throws(RouteError) in
            try await applier.apply(awaitsRules ? .undecided : route, isPlanned: !waiting.isEmpty)
        }
        for announcement in waiting { announcement.resolve(()) }
        guard case .serving = route, needsReload else { return }
        needsReload = false
        if await !attempt(
            "reload PgBouncer", { () throws(ConsoleError) in try await applier.reload(sparingLogins: true) })
        {
            needsReload = true
        }
    }

    /// Returns whether `body` has succeeded. Each error is logged once.
    @discardableResult
    private func attempt<Failure>(_ activity: String, _ body: () async throws(Failure) -> Void) async -> Bool {
        do throws(Failure) { try await body() } catch {
            if failures[activity]?.reason != "\(error)" { log.warning("could not \(activity): \(error)") }
            failures[activity] = ("\(error)", failures[activity]?.since ?? time.now)
            return false
        }
        failures[activity] = nil
        return true
    }

    // MARK: The cluster

    private func followMembers() async {
        let saved = await offPool { [files] in files.readMembers() }
        if settings.memberHosts.isEmpty { follow(await directory.members(on: saved, known: [])) }
        while true {
            let known = Array(memberTasks.keys)
            if settings.memberHosts.isEmpty {
                await attempt("list the members") { () throws(HTTPFailure) in
                    follow(try await directory.listMembers(known: known))
                }
                await saveMembers()
            } else {
                follow(await directory.members(on: settings.memberHosts, known: known))
            }
            // A pod that has restarted has another address.
            for _ in 0..<5 {
                await time.sleep(until: time.now + .seconds(1))
                if route == .paused || memberTasks.isEmpty { break }
            }
        }
    }

    /// The announcement of a stop goes to these hosts.
    private func saveMembers() async {
        let hosts = memberTasks.keys.map(\.host).unique.sorted()
        guard !hosts.isEmpty else { return }
        await attempt("save the members") { [files] () throws(FileError) in
            let text = hosts.joined(separator: " ") + "\n"
            guard try await offPool({ () throws(FileError) in try StateFiles.update(files.members, text) }) else {
                return
            }
            log.info("the members are \(hosts.joined(separator: ", "))")
        }
    }

    private func follow(_ members: [PoolerMember]) {
        for member in memberTasks.keys where !members.contains(member) {
            memberTasks.removeValue(forKey: member)?.cancel()
        }
        for member in members where memberTasks[member] == nil { memberTasks[member] = Task { await follow(member) } }
        record { routing, _ in routing.recordMembers(Set(members.map(\.server))) }
    }

    private func follow(_ member: PoolerMember) async {
        var last = ServerReport.notRunning
        while true {
            let start = time.now
            let report = await directory.nextReport(of: member, after: last)
            if Task.isCancelled { return }
            record { $0.record(report, of: member.server, at: $1) }
            guard exchange(&last, with: report) == report else { continue }
            // This member does not hold the request open, so it is polled.
            while time.now - start < (route == .paused ? .milliseconds(50) : .milliseconds(900)), !Task.isCancelled {
                await time.sleep(until: time.now + .milliseconds(50))
            }
        }
    }

    /// Holds a connection to the server, which is closed when PostgreSQL exits and breaks when its host fails.
    private func watch(_ server: Endpoint) async {
        var timeout = Duration.seconds(2)
        while !Task.isCancelled {
            // The lifetime is shorter than any usual authentication_timeout.
            let stream = try? await SocketStream.connect(
                to: server, within: timeout, lifetime: .seconds(9), detectsHostFailure: true)
            if stream != nil { record { $0.recordConnection(to: server, isOpen: true, at: $1) } }
            let end = await stream?.waitForEnd()
            stream?.close()
            // One lost packet breaks the connection, so a new one must fail too.
            timeout = if case .failed = end { .milliseconds(300) } else { .seconds(2) }
            guard end == nil || end == .closedByPeer, !Task.isCancelled else { continue }
            record { $0.recordConnection(to: server, isOpen: false, at: $1) }
            await time.sleep(until: time.now + .milliseconds(100))
        }
    }

    // MARK: Roles and certificates

    private func mirrorLocalServer() async {
        let session = ServerSession(to: nil, settings, time: time)
        let mirror = LocalServerMirror(settings, session: session, time: time)
        let access = AccessMirror(settings, local: session, pgBouncer: pgBouncer, log: log)
        while true {
            var (isRunning, isReplica) = (true, true)
            await attempt("query the local server") { () throws(MirrorError) in
                do throws(MirrorError) { isReplica = try await mirror.inspectServer() } catch {
                    isRunning = await !mirror.isServerDown(after: error)
                    throw error
                }
            }
            await copyAccess(with: access, fromLocalServer: !isReplica)
            await attempt("load the certificates") { () throws(MirrorError) in
                if try await mirror.copyTLS() { needsReload = true }
            }
            await attempt("verify the server certificate") { () throws(MirrorError) in
                try await mirror.verifyCertificate()
            }
            record { $0.recordLocalServer(isRunning: isRunning, at: $1) }
            if case .stopped = route, let last = await offPool({ [files] in files.readTarget() }) {
                record { routing, _ in routing.replaceLastTarget(with: last) }
            }
            await disconnectLockedOutClients()
            await time.sleep(until: time.now + .seconds(1))
        }
    }

    private func mirrorRules() async {
        let access = AccessMirror(
            settings, local: ServerSession(to: nil, settings, time: time), pgBouncer: pgBouncer, log: log)
        while true {
            await copyAccess(with: access, fromLocalServer: false)
            await time.sleep(until: time.now + (awaitsRules ? .milliseconds(300) : .seconds(1)))
        }
    }

    /// A replica is not the source, because its roles can be out of date, and its rules can differ.
    private func copyAccess(with access: AccessMirror, fromLocalServer isLocal: Bool) async {
        let primary = isLocal ? nil : memberTasks.keys.first { $0.server == routing.target }
        guard isLocal || primary != nil && route != .paused else { return }
        await attempt("read the roles") { () throws(MirrorError) in
            let changed = try await access.copyRoles(of: primary)
            awaitsRules = false
            guard let changed else { return }
            changedPasswords.record(changed)
            needsReload = true
        }
    }

    private func disconnectLockedOutClients() async {
        guard !changedPasswords.isEmpty, !needsReload, case .serving = route,
            let state = try? await pgBouncer.poolsAndServers(),
            let seconds = changedPasswords.update(pools: state.pools, servers: state.servers),
            let resumedAt = await applier.resumedAt, time.now - resumedAt > .seconds(ChangedPasswords.minimumWait),
            case .serving = route
        else { return }
        log.warning("disconnecting the clients that have waited for \(seconds) s: the password of a role has changed")
        if (try? await pgBouncer.disconnectClients(waitingLongerThan: .seconds(seconds))) == nil { needsReload = true }
    }

    // MARK: Requests

    private func serve(_ connection: SocketStream.Connection) async {
        let stream = SocketStream(connection, lifetime: settings.drainTimeout + .seconds(3))
        defer { stream.close() }
        switch (try? await stream.readLine()).flatMap(PoolerRequest.init) {
        case .announceStop:
            guard let host = connection.peerAddress, routing.recordAnnouncedStop(on: host, at: time.now) else { return }
            let (deadline, pause) = (time.now + settings.drainTimeout, PendingValue<Void>())
            announcements.append(pause)
            event.resolve(())
            _ = await pause.value(by: deadline + .seconds(1), time: time)
            try? await pgBouncer.waitUntilDrained(within: max(.zero, deadline - time.now))
        case .status: try? await stream.write((await status().json.text() + "\n").utf8)
        case nil: break
        }
    }

    private func status() async -> PoolerStatus {
        if case .stopped(let reason) = route { return PoolerStatus(outage: "is stopped, because \(reason)") }
        let version: String
        let pools: [Console.Row]
        do throws(ConsoleError) { (version, pools) = try await pgBouncer.versionAndPools() } catch {
            return PoolerStatus(outage: error.isNotRunning ? "is not running" : "is not responding: \(error)")
        }
        var status = PoolerStatus()
        if time.now - routing.confirmedAt > Self.reportingDelay + settings.announcementTimeout {
            if case .serving(let server) = route {
                status.faults.append("routes to \(server), but no member reports a primary to its controller")
            } else {
                status.outage = "cannot serve clients, because its controller finds no primary"
            }
        }
        if case .serving(let server) = route, let resumedAt = await applier.resumedAt,
            min(time.now - resumedAt, PgBouncer.longestWaitWithoutServer(in: pools)) >= Self.loginTime
        {
            let text = "has waiting clients, because it cannot log in to \(server). Its log file has the cause"
            if pools.allSatisfy(PgBouncer.lacksServer) { status.outage = text } else { status.faults.append(text) }
        }
        for (activity, failure) in failures.sorted(by: { $0.key < $1.key })
        where time.now - failure.since > Self.reportingDelay {
            status.faults.append("has a controller that could not \(activity): \(failure.reason)")
        }
        if let problem = await applier.reloadProblem {
            status.faults.append("has rejected its configuration: \(problem)")
        }
        if let fault = PgBouncer.knownFault(ofVersion: version) {
            status.faults.append("has a known fault: \(fault.description). \(fault.remedy)")
        }
        return status
    }
}
