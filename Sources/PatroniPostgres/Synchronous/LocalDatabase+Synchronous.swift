// `synchronous_standby_names` of this server: set by the agent in synchronous mode, the operator's otherwise.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension LocalDatabase {
    private static let name = "synchronous_standby_names"

    func wantedParameters(_ server: LocalServer) -> Parameters {
        ServerParameters.wanted(server, synchronous: synchronous)
    }

    /// A standby keeps no names: once promoted it would wait for standbys of long ago (HA-197).
    func forgetSynchronousNames() {
        synchronous = cluster.managesSynchronousStandbys ? .managed(nil) : .configured
    }

    /// The synchronous standbys of a server that was found running stay until the agent decides otherwise.
    func keepFoundSynchronousNames(_ server: LocalServer) {
        guard let found = written[Self.name], !found.isEmpty else { return }
        if found != ServerParameters.wanted(server)[Self.name] { synchronous = .managed(found) }
    }

    package func synchronousStatus(by deadline: Moment) async -> SynchronousStatus? {
        try? await inspection.synchronousStatus(by: deadline)
    }

    /// When this returns, commits wait for these standbys; it throws as long as that has not been seen.
    package func setSynchronousNames(_ names: SynchronousStandbyNames, by deadline: Moment) async throws(JobFailure) {
        synchronous = names
        if names == namesInForce { return }
        guard let postmaster, !postmaster.hasExited else { return }
        let server = try await server()
        var parameters = await parametersInForce(server)
        let wanted = wantedParameters(server)[Self.name]
        let isNew = parameters[Self.name] != wanted
        if isNew {
            parameters[Self.name] = wanted
            await rewrite(parameters, server)
            guard written[Self.name] == wanted else { throw JobFailure("the settings have not been written yet") }
            log.info("synchronous_standby_names = '\(wanted ?? "")'")
            await seeReload(wanted, by: deadline)
        }
        if !names.isSomebody {
            waitingPostmaster = nil
        } else if waitingPostmaster != postmaster.pid {
            try await verifyCommitsWait(by: deadline)
            waitingPostmaster = postmaster.pid
        }
        namesInForce = names
        if isNew { await leaveRecord(by: deadline) }
    }

    /// Writes a WAL record for the standbys to receive and confirm. The record's own commit waits for no standby (HA-395).
    private func leaveRecord(by deadline: Moment) async {
        let record = """
            DO $$ BEGIN IF NOT pg_catalog.pg_is_in_recovery() THEN SET LOCAL synchronous_commit = off;
            PERFORM pg_catalog.txid_current(); END IF; END $$
            """
        do throws(SQLError) {
            _ = try await workConnection(by: deadline).query(record, by: deadline)
        } catch { log.debug("no record was left for the standbys: \(error)") }
    }
}
