// The agent's sessions work under unusual server defaults, and still report those defaults.

import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import SystemPackage
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniPostgres
@testable import PatroniSupport

@Suite(.fewAtATime) struct SessionParameterTests {
    private static let defaults = [
        "default_transaction_isolation": "serializable", "default_transaction_read_only": "on",
        "DateStyle": "German, DMY", "bytea_output": "escape", "client_encoding": "LATIN1",
    ]

    private static func configure(_ settings: inout PostgresSettings) {
        for (name, value) in defaults { settings.parameters[name] = .string(value) }
    }

    @Test func `a session does not call an ordinary role's operator, even while it reads configured settings`()
        async throws
    {
        let one = try TestMember("one")
        try await withMembers(one) {
            try await one.bootstrap()
            try await one.value(
                """
                CREATE ROLE plain;
                CREATE FUNCTION public.planted(name, name) RETURNS text LANGUAGE sql AS $$SELECT 'planted'$$;
                CREATE OPERATOR public.|| (function = public.planted, leftarg = name, rightarg = name);
                ALTER DATABASE postgres SET role = plain; ALTER DATABASE postgres SET search_path = public, pg_catalog
                """)
            let sql = "SELECT current_user || session_user, current_setting('lock_timeout')"
            var parameters = one.superuser
            parameters["options"] = "-c search_path=public -c lock_timeout=1s"
            for (target, timeout) in [(one.superuser, "0"), (parameters, "1s")] {
                let connection = try await SQLConnection.open(target, by: soon())
                let row = try await connection.query(sql, by: soon()).first
                #expect(row?[0] == "adminadmin" && row?[1] == timeout)
                #expect(try await connection.queryWithConfiguredSettings(sql, by: soon()).first?[0] == "adminadmin")
                await connection.close()
            }

            let environment = ["PGOPTIONS": SessionParameters(version: installedVersion).pgOptionsValue]
            let psql = try await one.programs.run(
                one.programs.binDirectory.appending("psql").string, ["-XAtc", sql, one.superuser.text],
                environment: environment, by: soon())
            #expect(psql.output == "adminadmin|0\n", "\(psql)")
        }
    }

    @Test func `bootstrap, status and queries to the leader do not depend on server defaults`() async throws {
        let (one, two) = (try TestMember("one", Self.configure), try TestMember("two", Self.configure))
        try await withMembers(one, two) {
            try await one.bootstrap()
            try await one.value("CREATE ROLE plain; ALTER DATABASE postgres SET role = plain")
            let leader = two.server.connection(toLeader: ServerAddress(one.endpoint), as: two.server.rewindUser)
            let row = try await SQLConnection.queryOnce(
                leader, "SELECT 'ü'::bytea, length('ü'), date '2020-02-01'", by: soon(), time: time
            ).first
            #expect((0...2).map { row?[$0] } == ["\\xc3bc", "1", "2020-02-01"])

            try await two.clone(from: one)
            try await two.startFollowing(one)
            let standby = try await two.database()
            try await eventually("the standby to report that it is streaming") {
                await standby.server.monitor.observe(leaderTimeline: nil, by: soon()).status.running?.isStreaming
                    == true
            }

            let connection = try await standby.base.connections.maintenanceConnection(by: soon())
            let rows = try await RunningSettings.read(Array(Self.defaults.keys), connection, by: soon())
            #expect(Dictionary(uniqueKeysWithValues: rows.map { ($0.name, $0.setting) }) == Self.defaults)
            #expect(try await connection.query("SELECT current_user", by: soon()).first?[0] == "admin")
            let report = await WriteProbe(settings: one.server.settings).run(by: soon())
            #expect(report?.outcome == .readOnly("default_transaction_read_only"))
        }
    }
}
