// A real PostgreSQL that lets its agent not in: it is no silent one, and goes by the settings that let the agent in again.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniLoop
@testable import PatroniPostgres

@Suite(.fewAtATime) struct RefusedLoginTests {
    private let time = SystemClock()
    private let cluster = ClusterSettings()

    private func look(_ database: LocalDatabase) async -> ServerStatus {
        await database.server.monitor.observe(leaderTimeline: nil, by: time.now + .seconds(20)).status
    }

    /// New lines for pg_hba.conf, as `edit-config` brings them; afterwards everybody has to log in anew.
    private func use(_ lines: [String], _ lab: OwnPostgres) async {
        var settings = lab.settings
        settings.hbaLines = lines
        await lab.database.server.configuration.apply(settings, cluster: cluster, force: false)
        await lab.database.base.connections.closeAll()
    }

    /// The reload takes PostgreSQL a moment.
    private func status(of database: LocalDatabase, once isSo: (ServerStatus) -> Bool) async throws -> ServerStatus {
        try await eventually("the reload takes effect") { () -> ServerStatus? in
            let status = await look(database)
            if isSo(status) { return status }
            await database.base.connections.closeAll()
            return nil
        }
    }

    private func check(_ lab: OwnPostgres) async throws {
        try await lab.database.server.postmaster.start(.primary, timeout: .seconds(60))
        let before = await look(lab.database)
        #expect(before.isPrimary && before.loginRefusal == nil)

        await use(["host replication all 127.0.0.1/32 trust"], lab)
        let locked = try await status(of: lab.database) { $0.loginRefusal != nil }
        #expect(locked.isPrimary)
        #expect(locked.loginRefusal?.cause == .hostBasedAuthentication)
        #expect(locked.loginRefusal?.message.contains("no pg_hba.conf entry") == true)
        #expect(locked.running?.timeline == before.running?.timeline)
        let position = try #require(before.running?.position)
        #expect(try #require(locked.running).position >= position)

        // Replication is refused as well: the control file still tells a primary.
        await use(["local all nobody trust"], lab)
        #expect(try await status(of: lab.database) { $0.loginRefusal != nil }.isPrimary)

        await use(["local all all trust"], lab)
        let open = try await status(of: lab.database) { $0.loginRefusal == nil && $0.running != nil }
        #expect(open.isPrimary && open.loginRefusal == nil)

        // A standby that refuses us tells by replication where it is, and is promoted without a login.
        try await lab.database.server.postmaster.stop(.fast, by: time.now + .seconds(60))
        try await lab.database.server.postmaster.start(.standby(.nobody), timeout: .seconds(60))
        await use(["host replication all 127.0.0.1/32 trust"], lab)
        let standby = try await status(of: lab.database) { $0.loginRefusal != nil }
        #expect(standby.running?.standby != nil)
        #expect(try #require(standby.running).position > position)
        let claim = TimelineIDReservation(currentTimeline: Timeline(1), in: nil, wasStandbyCluster: false)
        try await lab.database.server.postmaster.promote(claim, by: time.now + .seconds(60)) {}
        let promoted = await look(lab.database)
        #expect(promoted.isPrimary && promoted.loginRefusal != nil)
    }

    @Test func `it is what it is, and a correction reaches it without a login`() async throws {
        let lab = try await OwnPostgres()
        let result: Result<Void, any Error>
        do { result = .success(try await check(lab)) } catch { result = .failure(error) }
        await lab.remove()
        try result.get()
    }

    @Test func `which answers are refusals`() {
        func cause(_ failure: SQLError.ConnectFailure, _ text: String = "") -> LoginRefusal.Cause? {
            LoginRefusal(.cannotConnect(failure, message: text))?.cause
        }
        #expect(cause(.authenticationFailed, "no pg_hba.conf entry for host") == .hostBasedAuthentication)
        #expect(cause(.authenticationFailed, "password authentication failed") == .credentials)
        #expect(cause(.tooManyConnections) == .connectionLimit)
        #expect(cause(.rejectedByServer(sqlState: "3D000")) == .other)
        #expect(cause(.rejectedByServer(sqlState: "58030")) == nil, "its disk is broken")
        #expect(cause(.other, "SSL error: certificate verify failed") == .other)
        #expect(cause(.timedOut) == nil)
        #expect(cause(.startingOrStopping) == nil)
        #expect(LoginRefusal(.timedOut("SELECT 1")) == nil)
    }
}
