// Runs the scheduled restore tests, on the member that is most suitable for them.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

package struct RestoreTestScheduler: Sendable {
    private static let pollInterval = Duration.seconds(10)
    private static let repositoryInterval = Duration.seconds(300)

    private let verifier: RestoreVerifier
    private let status: StatusHolder
    private let readConfiguration: @Sendable () async -> AgentConfiguration
    private let log: Logger
    private let time = SystemClock()

    package init(
        _ verifier: RestoreVerifier, status: StatusHolder, logger: Logger,
        configuration: @escaping @Sendable () async -> AgentConfiguration
    ) { (self.verifier, self.status, log, readConfiguration) = (verifier, status, logger, configuration) }

    /// Runs until the task is cancelled.
    package func run() async {
        while !Task.isCancelled {
            let member = await readConfiguration()
            var delay = Self.pollInterval
            if let settings = member.backup.shared, settings.verifyEveryDays > 0, isResponsible(member.postgres) {
                delay = Self.repositoryInterval
                do throws(BackupError) {
                    // The delay also applies if the outcome could not be recorded.
                    if try await testIfDue(try MemberStanza(settings, of: member)) {
                        delay = RestoreTestRecord.retryInterval
                    }
                } catch { log.warning("could not run the scheduled restore test: \(error.message)") }
            }
            await time.sleep(until: time.now + delay)
        }
    }

    private func isResponsible(_ postgres: PostgresSettings) -> Bool {
        let snapshot = status.current
        guard let cluster = snapshot.cluster, cluster.leaderMember?.isRunning == true else { return false }
        // The test connects to the primary as the superuser, which might be possible only through the socket.
        let isLocalOnly =
            postgres.usesUnixSocket && postgres.superuser.password == nil
            && postgres.superuser.connectionOptions["sslcert"] == nil
        return cluster.operation == .idle && !snapshot.settings.isStandbyCluster
            && (isLocalOnly ? cluster.leaderName : cluster.membersForVerification.first?.name) == snapshot.name
    }

    /// Returns whether a test has run to its end.
    private func testIfDue(_ stanza: MemberStanza) async throws(BackupError) -> Bool {
        let info = try await stanza.pgBackRest.info()
        guard let database = info.currentDatabase, !info.backups(of: database).isEmpty,
            let record = try await stanza.restoreTestRecord(in: database),
            record.isDue(every: stanza.settings.verifyEveryDays, at: time.wallTime),
            var job = await verifier.start(RestoreRequest(to: .latest), keepsCopy: false)
        else { return false }
        log.info("starting the scheduled restore test")
        while job.state == .running {
            await time.sleep(until: time.now + .seconds(1))
            guard !Task.isCancelled, let next = await verifier.poll(), next.id == job.id else { return false }
            job = next
        }
        return true
    }
}
