// Queries the hosts of a standby cluster's source over replication connections.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

struct SourceSurvey: Sendable {
    struct Host: Sendable {
        enum Role: Sendable { case primary, standbyLeader, replica }

        var address: ServerAddress
        var role: Role
        var identity: SystemIdentity
        var history: TimelineHistory

        func isBehind(_ other: Host) -> Bool {
            (identity.timeline, identity.lsn) < (other.identity.timeline, other.identity.lsn)
        }
    }

    private enum Event: Sendable { case response(Host), failure(String), timeout }

    /// The wait for the remaining hosts after a standby leader has responded. It is part of a site switchover's downtime.
    private static let timeoutAfterStandbyLeader = Duration.milliseconds(500)

    private(set) var hosts: [Host] = []
    private(set) var errors: [String] = []

    var primary: Host? { hosts.first { $0.role == .primary } }
    /// The primary, or otherwise the host with the most WAL. It does not depend on the order of the responses.
    var best: Host? { primary ?? hosts.sorted { "\($0.address)" < "\($1.address)" }.max { $0.isBehind($1) } }

    /// Queries the hosts concurrently, until a primary responds. A host with another database than `expected` is an error.
    static func run(
        on source: ServerAddress, expecting expected: SystemIdentifier?, _ settings: PostgresSettings,
        by deadline: Moment, time: any TimeSource
    ) async -> SourceSurvey {
        let (events, sink) = AsyncStream<Event>.makeStream()
        let queries = source.individualAddresses.map { address in
            Task {
                do throws(SQLError) {
                    sink.yield(.response(try await query(address, settings, by: deadline, time: time)))
                } catch { sink.yield(.failure("\(address): \(error)")) }
            }
        }
        var survey = SourceSurvey()
        var alarm: Alarm?
        defer { alarm?.cancel() }
        // The remaining queries are not cancelled, because a server logs an error for an interrupted login.
        for await event in events {
            switch event {
            case .timeout:
                survey.errors.append("at least one listed host has not responded in time")
                return survey
            case .failure(let message): survey.errors.append(message)
            case .response(let host) where host.identity.systemIdentifier != expected ?? host.identity.systemIdentifier:
                survey.errors.append("\(host.address) has another system identifier than this cluster")
            case .response(let host):
                survey.hosts.append(host)
                if host.role == .standbyLeader, alarm == nil {
                    alarm = time.alarm(at: time.now + timeoutAfterStandbyLeader) { sink.yield(.timeout) }
                }
            }
            if survey.primary != nil || survey.hosts.count + survey.errors.count == queries.count { break }
        }
        return survey
    }

    private static func query(
        _ address: ServerAddress, _ settings: PostgresSettings, by deadline: Moment, time: any TimeSource
    ) async throws(SQLError) -> Host {
        let (connection, isInRecovery) = try await ReplicationCommands.connect(
            settings.replicationConnection(to: address), by: deadline, time: time)
        var role = Host.Role.primary
        if isInRecovery {
            // The statement fails on a server that has never had the parameter.
            let rows = try? await connection.execute("SHOW \(RecoverySettings.standbyLeaderParameter)", by: deadline)
            role = rows?.first?[0] == "on" ? .standbyLeader : .replica
        }
        let identity = try await ReplicationCommands.identifySystem(connection, by: deadline)
        var history: String?
        if identity.timeline > Timeline(1) {
            history = try? await ReplicationCommands.timelineHistory(identity.timeline, on: connection, by: deadline)
        }
        await connection.close()
        return Host(
            address: address, role: role, identity: identity, history: TimelineHistory(historyFile: history ?? ""))
    }
}
