// Promotes PostgreSQL, and stops a primary that comes too late: another member may lead by then.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension LocalDatabase {
    package func promote(
        _ claim: TimelineClaim, by deadline: Moment, onSignalled: @Sendable () async -> Void
    ) async throws(JobFailure) {
        guard let postmaster else { throw JobFailure("PostgreSQL is not running") }
        let parameters = hasEndedInPromotion ? try await leaveArchive() : nil
        try await skipTimelines(of: claim)
        let wasRequested = hasPromotionMarker == true
        try await markPromotionRequest()
        do throws(PostmasterError) { try await postmaster.promote(time: time) } catch {
            if !wasRequested { await clearPromotionRequest(by: time.now + .seconds(1)) }
            throw JobFailure(error.description)
        }
        await onSignalled()
        if !doubtfulSlots.isEmpty {
            log.warning(
                "Logical replication slots that might be unsafe to use after promote: \(doubtfulSlots.joined(separator: ", "))"
            )
        }
        // In a task of its own: calling off the job doesn't undo the order to promote, so its result must be seen.
        let isPrimary = await Task { await seesPromotion(of: postmaster, by: deadline) }.value
        try await endIfTooLate(postmaster, isOpen: isPrimary)
        hasEndedInPromotion = !isPrimary && postmaster.hasExited
        if isPrimary {
            await clearPromotionRequest(by: time.now + .seconds(1))
            if let parameters { await returnToArchive(parameters) }
            if wasFirstPrimary { Task { await recordRestartAsPrimary() } }
            return
        }
        if hasEndedInPromotion { throw JobFailure("PostgreSQL ended during the promotion; the server's log tells why") }
        // The agent is ending in maintenance mode: the server finishes its promotion by itself.
        if Permission.current.isCalledOff { throw JobFailure("called off during the promotion") }
        // The promotion might still succeed, when another member may lead.
        try await end(postmaster, .immediate, by: time.now + Self.lateLimit)
        throw JobFailure("PostgreSQL was not promoted in time, and was stopped")
    }

    /// The startup process may overlook the request for five seconds; reminders cost nothing.
    private func seesPromotion(of postmaster: Postmaster, by deadline: Moment) async -> Bool {
        var reminder = time.now + .milliseconds(100)
        while time.now < deadline, !postmaster.hasExited {
            if await acceptsWrites() {
                recovery = nil
                return true
            }
            if Permission.current.isCalledOff { return false }
            if time.now > reminder {
                try? postmaster.nudge()
                reminder = time.now + .milliseconds(200)
            }
            await time.sleep(until: time.now + .milliseconds(5))
        }
        return false
    }

    /// Another member may lead by now. When a job is called off, the agent knows of an open primary, but not of one to come.
    func endIfTooLate(_ primary: Postmaster, isOpen: Bool) async throws(JobFailure) {
        let permission = Permission.current
        let isLate = permission.isPrimaryOver(at: time.now) || permission.isCalledOff && !isOpen
        guard permission.isPrimaryLimited, isLate, !primary.hasExited else { return }
        let why = permission.refusal(at: time.now, asPrimary: true) ?? ""
        log.error("PostgreSQL became a primary too late (\(why)): stopping it")
        // Called off while this member still holds the leader key: there is time for a clean stop.
        var limit = Self.lateLimit
        if !permission.isPrimaryOver(at: time.now) {
            let patience = time.now + .seconds(2)
            let stop = Task { (try? await end(primary, .fast, by: patience)) != nil }
            if await stop.value { throw JobFailure("PostgreSQL was stopped again: \(why)") }
            limit = .seconds(10)
        }
        try await end(primary, .immediate, by: time.now + limit)
        throw JobFailure("PostgreSQL was stopped again: \(why)")
    }

    /// A server that has not ended by then after an immediate stop is killed.
    private static let lateLimit: Duration = .seconds(1)

    package func checkpoint(by deadline: Moment) async throws(JobFailure) {
        do throws(SQLError) {
            let local = reaching.localConnection(.patroni, statementTimeout: false)
            try await SQLConnection.ask(local, "CHECKPOINT", by: deadline, time: time)
        } catch { throw JobFailure(error.description) }
    }

    // MARK: a WAL segment that is archived by half

    /// Before a standby becomes a primary it reads its last WAL segment again, from the archive first. If a primary died while it
    /// archived that segment, the archive may hold half of it, and PostgreSQL ends: at each promotion, on each member, for ever.
    /// The standby has the segment itself, so the next promotion does without the archive.
    ///
    /// Returns the parameters to write again after the promotion; nil: nothing has been changed.
    func leaveArchive() async throws(JobFailure) -> Parameters? {
        let server = try await server()
        // Before PostgreSQL 14 a new restore_command counts only from the next start on.
        guard server.version >= 140_000, let recovery else { return nil }
        let parameters = await parametersInForce(server)
        let commands = [parameters["restore_command"], recovery.parameters["restore_command"]]
        guard commands.contains(where: { $0?.isEmpty == false }) else { return nil }
        var without = WantedConfiguration(parameters: parameters, recovery: recovery)
        without.parameters["restore_command"] = ""
        without.recovery?.parameters["restore_command"] = ""
        log.warning(
            "the last promotion ended PostgreSQL, as half a segment in the archive does: promoting without restore_command"
        )
        try await write(without, server)
        written = parameters
        do throws(PostmasterError) { try postmaster?.reload() } catch { throw JobFailure(error.description) }
        // The startup process has to read the new settings before it hears of the promotion.
        await time.sleep(until: time.now + .milliseconds(200))
        return parameters
    }

    /// The server is a primary now; restore_command counts again from its next recovery on.
    func returnToArchive(_ parameters: Parameters) async {
        do throws(JobFailure) {
            try await write(WantedConfiguration(parameters: parameters), try await server())
            try? postmaster?.reload()
        } catch { log.warning("restore_command could not be written again: \(error)") }
    }
}
