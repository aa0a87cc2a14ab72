// What sealed failover needs of PostgreSQL: to stop its processes, to end the WAL receiver, to check another member's server.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension LocalDatabase {
    package func suspend() async { await postmaster?.hold(time: time) }
    package func resume(before end: Moment?) async -> Bool { await postmaster?.goOn(before: end, time: time) ?? true }
    package func hasRunningProcesses() async -> Bool { await postmaster?.hasRunningProcesses() ?? false }

    /// The receiver flushes the WAL that it has and ends. The startup process may overlook the new settings, so it is reminded; a
    /// receiver that waits for a dead connection is signalled itself.
    package func stopReceiver(by deadline: Moment) async throws(JobFailure) {
        try await follow(.nobody, restart: false)
        while time.now < deadline {
            guard let postmaster else { throw JobFailure("PostgreSQL is not running") }
            if await postmaster.endReceivers() == 0 { return }
            try? postmaster.nudge()
            await time.sleep(until: time.now + .milliseconds(10))
        }
        throw JobFailure("it goes on")
    }

    /// Any answer shows a living server, also that it is starting or that it refuses the login.
    package func isReachable(_ member: Member, by deadline: Moment) async -> Bool {
        guard let endpoint = member.endpoint else { return false }
        let began = time.now
        let connection = settings.replicationConnection(to: endpoint)
        do throws(SQLError) {
            let opened = try await SQLConnection.open(connection, by: deadline - .milliseconds(100), time: time)
            await opened.close()
            return true
        } catch {
            switch error {
            case .cannotConnect(.refused, _), .cannotConnect(.timedOut, _), .cannotConnect(.other, _), .timedOut,
                .connectionLost, .cancelled:
                return await hasReceived(since: began, by: deadline)
            case .cannotConnect, .server: return true
            }
        }
    }

    /// A message from before the question may be the last that a dead machine has sent.
    private func hasReceived(since began: Moment, by deadline: Moment) async -> Bool {
        let sql = """
            SELECT extract(epoch FROM pg_catalog.clock_timestamp() - last_msg_receipt_time) AS age
            FROM pg_catalog.pg_stat_get_wal_receiver() WHERE status = 'streaming'
            """
        guard let row = try? await inspection.query(sql, by: deadline).first,
            let age = row["age"].flatMap(Double.init)
        else { return false }
        return Duration.seconds(age) < time.now - began
    }
}
