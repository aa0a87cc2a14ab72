// A server that runs and refuses the agent's login keeps its role; the agent rewrites the access files that may let it in again.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension LocalDatabase {
    /// The status from a look, completed by what else is known of a server that refuses the agent's login.
    func seen(_ answer: ServerStatus, by deadline: Moment) async -> ServerStatus {
        guard let postmaster, !postmaster.hasExited, answer != .stopped else { return answer }
        if let running = answer.running {
            lastAnswer = (postmaster.pid, running)
            hasCorrectedAccess = false
            return answer
        }
        guard let refusal = await inspection.refusal else { return answer }
        let known = ServerWithoutLogin(
            settings: reaching, reader: reader, postmaster: postmaster, version: serverVersion ?? 130_000,
            last: lastAnswer?.pid == postmaster.pid ? lastAnswer?.server : nil)
        if let server = await known.look(refusal, by: deadline, time: time) {
            await correctRefusedAccess()
            return .running(server)
        }
        // The server doesn't listen there because it is starting or stopping.
        if answer == .starting { return answer }
        await correctRefusedAccess()
        return .unresponsive(refusal.description)
    }

    /// Once each time that the server begins to refuse the login: an operator may have changed the access files, or an earlier
    /// agent may have ended before it wrote what is configured now.
    private func correctRefusedAccess() async {
        if hasCorrectedAccess { return }
        hasCorrectedAccess = true
        await writeAccess()
    }

    /// Writes only the access files: that needs no comparison with the settings in force.
    func writeAccess() async {
        guard !isBeingMade, let postmaster, let server = try? await server() else { return }
        do throws(FileError) {
            guard try await ServerConfiguration(server).applyAccess(wantedParameters(server)) else { return }
        } catch { return log.error("who may connect could not be written: \(error)") }
        do throws(PostmasterError) { try postmaster.reload() } catch { return log.error("\(error)") }
        log.info("pg_hba.conf and pg_ident.conf were not as configured: written and loaded without a login")
    }

    /// Writes new settings for a server that refuses the login and can't be asked which are in force. If it was found running,
    /// its synchronous standbys and its upstream are unknown; those settings stay until it accepts the login.
    func writeUncompared(_ wanted: Parameters, _ server: LocalServer) async {
        let isStandby = await ServerConfiguration(server).hasStandbySignal()
        if written.isEmpty || isStandby && recovery == nil { return await writeAccess() }
        await rewrite(wanted, server)
        awaitsComparison = true
        log.info("PostgreSQL refuses this agent's login: its configuration is written and loaded without one")
    }

    /// Called after a promotion. If the server refuses the login its control file tells, at the same moment.
    func acceptsWrites() async -> Bool {
        do throws(SQLError) { return try await inspection.running(by: time.now + .seconds(2)).isPrimary } catch {
            guard LoginRefusal(error) != nil else { return false }
            if (try? await reader.read(by: time.now + .seconds(1)))?.state == .inProduction { return true }
            // Each attempt leaves a line in the server's log.
            await time.sleep(until: time.now + .milliseconds(200))
            return false
        }
    }
}
