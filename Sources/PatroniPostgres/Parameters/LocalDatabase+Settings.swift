// Applies new settings to a server that may be running: writes them, reloads, and tells which need a restart.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

extension LocalDatabase {
    package func apply(_ settings: PostgresSettings, cluster: ClusterSettings, force: Bool) async {
        let isSame = settings == self.settings && cluster.useSlots == self.cluster.useSlots
        let oldAccess = (self.settings.hba, self.settings.ident)
        let current = reaching.place
        self.settings = settings
        self.cluster = cluster
        // A running server keeps its port and sockets until its restart.
        place = postmaster?.hasExited == false && current.isElsewhere(than: settings.place) ? current : nil
        (programs.binDirectory, programs.programNames) = (settings.binDirectory, settings.programNames)
        await inspection.update(reaching)
        await reading.update(reaching)
        refusedReading.withLock { $0 = nil }
        await scripts.update(settings)
        let hasNewAccess = oldAccess.0 != settings.hba || oldAccess.1 != settings.ident
        if !isSame || force { await bringInForce(force: force || hasNewAccess) }
    }

    /// A server that was found running has settings that this agent didn't write: compares with those (HA-018).
    func adoptFoundServer(by deadline: Moment) async {
        guard let server = try? await server() else { return }
        do throws(SQLError) {
            written = try await RunningSettings.current(
                server, try await workConnection(by: deadline), by: deadline)
            keepFoundSynchronousNames(server)
        } catch { log.warning("the running server's settings could not be read: \(error)") }
        await bringInForce(force: false)
    }

    func bringInForce(force: Bool) async {
        guard !isBeingMade, let postmaster, !postmaster.hasExited, let server = try? await server() else { return }
        let wanted = wantedParameters(server)
        do throws(SQLError) {
            let names = ParameterDifference.names(wanted: wanted, previous: written)
            let deadline = time.now + .seconds(3)
            let connection = try await workConnection(by: deadline)
            let running = try await RunningSettings.read(names, connection, by: deadline)
            let difference = ParameterDifference(wanted: wanted, previous: written, running: running)
            for message in difference.messages { log.info("\(message)") }
            pendingRestart = difference.pendingRestart
            guard difference.needsReload || force else { return }
            let known = wanted.filter { !difference.unknown.contains($0) }
            await rewrite(known, server)
            log.info("PostgreSQL configuration items changed, reloading configuration.")
            askWhatAwaitsRestart(server, postmaster)
        } catch {
            if LoginRefusal(error) != nil { return await writeUncompared(wanted, server) }
            log.warning(
                "new settings could not be compared with the running server's, they count from its next start: \(error)"
            )
        }
    }

    /// Operators change settings, too, by ALTER SYSTEM or in files of their own; only the server knows, a moment after its reload
    /// (CFG-278).
    private func askWhatAwaitsRestart(_ server: LocalServer, _ postmaster: Postmaster) {
        reloads += 1
        let number = reloads
        Task {
            await time.sleep(until: time.now + .seconds(1))
            let deadline = time.now + .seconds(10)
            let values = ConfiguredValues(files: server.files, programs: programs)
            do throws(SQLError) {
                let found = try await RunningSettings.pendingRestart(
                    values, try await workConnection(by: deadline), by: deadline)
                // The answer is out of date after a restart or another reload.
                guard number == reloads, self.postmaster?.pid == postmaster.pid, found != pendingRestart else { return }
                let others = found.changes.keys.filter { pendingRestart[$0] == nil }.sorted()
                if !others.isEmpty {
                    log.info(
                        "changed outside of this agent, and waiting for a restart: \(others.joined(separator: ", "))")
                }
                pendingRestart = found
                news.yield()
            } catch { log.warning("PostgreSQL does not tell what waits for a restart: \(error)") }
        }
    }

    func rewrite(_ parameters: Parameters, _ server: LocalServer) async {
        // A standby that was found running has recovery settings that are not known yet; the next turn compares and writes them.
        if await ServerConfiguration(server).hasStandbySignal(), recovery == nil { return }
        let wanted = WantedConfiguration(parameters: parameters, recovery: recovery)
        do throws(JobFailure) { try await write(wanted, server) } catch {
            log.error("the new settings could not be written: \(error)")
            return
        }
        do throws(PostmasterError) { try postmaster?.reload() } catch { log.error("\(error)") }
    }

    /// A connection for work that may take longer than a status query; kept for the next time.
    func workConnection(by deadline: Moment) async throws(SQLError) -> SQLConnection {
        if let work, await work.isOpen { return work }
        let opened = try await workLogin.connect(
            reaching.localConnection(.patroni, statementTimeout: false), by: deadline)
        work = opened
        return opened
    }

    /// For work of every turn that may be repeated: it is tried first, which saves the thread switch of a check.
    func onWorkConnection<Value>(
        by deadline: Moment, _ ask: (SQLConnection) async throws(SQLError) -> Value
    ) async throws(SQLError) -> Value {
        if let work {
            do throws(SQLError) { return try await ask(work) } catch { if error != .wasClosed { throw error } }
        }
        return try await ask(workConnection(by: deadline))
    }

    /// Settings that this PostgreSQL knows beyond the agent's own rules; asked once, as the answer takes a moment.
    func beyondRules() async -> Set<String> {
        if let knownSettings { return knownSettings }
        let found = await ConfiguredValues.known(programs, by: time.now + .seconds(10))
        knownSettings = found
        return found
    }
}
