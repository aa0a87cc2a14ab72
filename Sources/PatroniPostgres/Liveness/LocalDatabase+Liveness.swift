// Connects the status queries of the HA loop with the liveness monitor.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

extension LocalDatabase {
    package func checkLiveness(by deadline: Moment) async -> Liveness {
        guard let postmaster, !postmaster.hasExited else { return .noSign }
        let parameters = reaching.localConnection(.heartbeat)
        return await livenessMonitor.check(postmaster, by: deadline) { [inspection, time] deadline in
            // The kept connection works when logins are slow, and a new one works when only the agent's backend is stuck.
            async let kept = try? inspection.query(StatusQuery.statement, by: deadline)
            let new = try? await SQLConnection.ask(parameters, StatusQuery.statement.sql, by: deadline, time: time)
            return await kept != nil || new != nil
        }
    }

    func monitorLiveness(after status: ServerStatus) async {
        guard case .unresponsive = status, let postmaster else { return await livenessMonitor.reset() }
        await livenessMonitor.record(await inspection.failure, of: postmaster)
    }
}
