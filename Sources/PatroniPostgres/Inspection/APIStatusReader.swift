// Queries the local PostgreSQL server on behalf of the REST API.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// Reads PostgreSQL's status for the REST API. It runs on the caller's executor and has its own connection, so a hung
/// query cannot delay the HA loop.
final class APIStatusReader: Sendable {
    /// How long to wait after a rejected connection, because each attempt adds a line to the server log.
    private static let delayAfterRejectedLogin: Duration = .seconds(5)

    /// Finds and caches the end of a restarted replica's unreplayed WAL. The REST API and the HA loop share this
    /// scanner.
    let unreplayedWAL: UnreplayedWALScanner
    private let connection: ServerInspector
    private let time: any TimeSource
    private let lastRejection = Mutex<Moment?>(nil)

    @PostgresActor
    init(_ base: BaseComponents) {
        unreplayedWAL = UnreplayedWALScanner(dataDirectory: base.instance.settings.dataDirectory, time: base.time)
        connection = base.connections.restAPIInspector
        time = base.time
    }

    /// Queries the status of PostgreSQL. If PostgreSQL rejects the connection, the result has no status, and the caller
    /// uses the HA loop's last observation instead.
    func read(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerStatusQueryResult {
        let requestedAt = time.now
        let unknown = ServerStatusQueryResult(status: nil, requestedAt: requestedAt)
        if let rejection = lastRejection.withLock({ $0 }), requestedAt - rejection < Self.delayAfterRejectedLogin {
            return unknown
        }
        do throws(SQLError) {
            let server = try await connection.queryRunningServer(leaderTimeline: leaderTimeline, by: deadline)
            let senders = (try? await connection.walSenders(by: deadline)) ?? []
            let status = await unreplayedWAL.addingEndOfLocalWAL(to: .running(server), by: deadline)
            return ServerStatusQueryResult(status: status, walSenders: senders, requestedAt: requestedAt)
        } catch {
            // Back off only if the login was rejected. If nothing listens at the address, PostgreSQL might have exited,
            // so it is reported as unresponsive.
            if let refusal = LoginRefusal(error), refusal.cause != .notListeningAtAgentAddress {
                lastRejection.withLock { $0 = requestedAt }
                return unknown
            }
            return ServerStatusQueryResult(status: .unresponsive(error.description), requestedAt: requestedAt)
        }
    }

    func parameter(_ name: String, by deadline: Moment) async -> ParameterReading? {
        do throws(SQLError) {
            return try await connection.parameter(name, by: deadline) ?? ParameterReading.unknown(name)
        } catch { return nil }
    }

    /// Allows the next read to connect immediately, because new settings might have corrected the credentials.
    func resetBackoff() { lastRejection.withLock { $0 = nil } }
}
