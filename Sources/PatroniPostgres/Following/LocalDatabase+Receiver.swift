// The WAL receiver of this standby: reminds it, and finds out why no WAL comes.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

extension LocalDatabase {
    package func wakeReceiver() async { try? postmaster?.nudge() }

    package func streamObstacle(from upstream: Upstream, by deadline: Moment) async -> StreamObstacle? {
        if await chooseHost(of: upstream, by: deadline) { return nil }
        guard let server = try? await server(),
            let running = try? await inspection.running(by: deadline), let standby = running.standby,
            let timeline = running.timeline, let size = await segmentSize(by: deadline)
        else { return nil }
        let recovery = recoverySettings(for: upstream, server)
        guard let connection = recovery.upstream else { return nil }
        let position = standby.position.rawValue
        return await StreamTrial(
            upstream: connection, slot: recovery.parameters["primary_slot_name"], timeline: timeline,
            position: LSN(position - position % size)
        ).obstacle(by: deadline, time: time)
    }

    func segmentSize(by deadline: Moment) async -> UInt64? {
        let sql = "SELECT setting FROM pg_catalog.pg_settings WHERE name = 'wal_segment_size'"
        guard let row = try? await workConnection(by: deadline).query(sql, by: deadline).first else { return nil }
        return row[0].flatMap { UInt64($0) }.flatMap { $0 > 0 ? $0 : nil }
    }
}
