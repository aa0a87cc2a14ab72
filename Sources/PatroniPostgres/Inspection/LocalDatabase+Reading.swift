// What the REST API asks of PostgreSQL, on a connection of its own.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

extension LocalDatabase {
    /// Uses neither this actor nor the loop's connection: a query that hangs here holds up no other work.
    package nonisolated func read(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerReading {
        let asked = time.now
        // Without a status here the loop's last one counts.
        let unknown = ServerReading(status: nil, asked: asked)
        if let refused = refusedReading.withLock({ $0 }), asked - refused < Self.refusalPause { return unknown }
        do throws(SQLError) {
            let server = try await reading.running(leaderTimeline: leaderTimeline, by: deadline)
            let senders = (try? await reading.walSenders(by: deadline)) ?? []
            let status = await unreplayedWAL.adding(to: .running(server), by: deadline)
            return ServerReading(status: status, walSenders: senders, asked: asked)
        } catch {
            // Not when no server listens at the address: it may have ended since the loop looked.
            if let refusal = LoginRefusal(error), refusal.cause != .address {
                refusedReading.withLock { $0 = asked }
                return unknown
            }
            return ServerReading(status: .unresponsive(error.description), asked: asked)
        }
    }

    private static let refusalPause: Duration = .seconds(5)

    package nonisolated func parameter(_ name: String, by deadline: Moment) async -> ParameterReading? {
        do throws(SQLError) {
            return try await reading.parameter(name, by: deadline) ?? ParameterReading.unknown(name)
        } catch { return nil }
    }

    /// Whether writes get through, for `GET /writes`, the metrics and the notifications.
    package func probeWrite(_ kind: WriteTrialKind, by deadline: Moment) async -> WriteReport? {
        guard let postmaster, !postmaster.hasExited else { return nil }
        guard var report = await WriteTrial(settings: reaching, time: time).report(kind, by: deadline) else {
            return nil
        }
        if report.outcome == .written { report.dataSize = await dataSize.newest(reaching) }
        return report
    }
}
