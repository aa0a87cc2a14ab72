// An ordinary role can neither run code as the superuser nor get data into a report.

import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Edges: an ordinary role", .serialized, .edge) struct EdgeOrdinaryRole {
        @Test func `copying a slot and a drill use no object of an ordinary role`() async throws {
            let ours = try await Lab.shared.value.ours
            var options = ClusterOptions()
            options.dynamicPostgres = ["parameters: {wal_level: logical}"]
            try await TestCluster.with(.embedded, members: [ours, ours], options: options) { cluster in
                let leader = try await cluster.waitForLeader()
                let replica = try #require(try await cluster.replicas().first)
                try await leader.sql(
                    """
                    CREATE TABLE public.calls (n int); CREATE ROLE app; CREATE SCHEMA app AUTHORIZATION app;
                    GRANT USAGE ON SCHEMA app TO PUBLIC; GRANT INSERT ON public.calls TO PUBLIC;
                    CREATE FUNCTION app.planted(name, name) RETURNS text LANGUAGE sql
                        AS 'INSERT INTO public.calls VALUES (1); SELECT pg_catalog.concat($1, $2)';
                    CREATE OPERATOR app.|| (function = app.planted, leftarg = name, rightarg = name);
                    CREATE FUNCTION public.record_table() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN
                        INSERT INTO public.calls SELECT 2 FROM pg_event_trigger_ddl_commands() WHERE schema_name = 'app';
                    END$$;
                    CREATE EVENT TRIGGER record_table ON ddl_command_end EXECUTE FUNCTION public.record_table();
                    ALTER DATABASE postgres SET search_path = app
                    """)
                let slots = "slots={feed: {type: logical, database: postgres, plugin: pgoutput}}"
                try #require(try await leader.control("edit-config --force -q -s '\(slots)'").succeeded)
                try await eventually("the replica has the slot", within: .seconds(120)) {
                    try await leader.sql("SELECT txid_current()")
                    return try await replica.sql("SELECT 1 FROM pg_replication_slots WHERE slot_name = 'feed'") == "1"
                }
                #expect(try await leader.sql("TABLE public.calls") == "")

                try await eventually("the cluster is ready") { try await leader.control("ready").succeeded }
                let target = TestMember.conninfo(
                    cluster.members.map(\.postgresPort), extra: "target_session_attrs=read-write")
                let drill = try await leader.control("drill switchover --force -f json --dsn '\(target)'", seconds: 400)
                try #require(drill.output.contains("rows_acknowledged"), "\(drill)")
                #expect(try await replica.sql("SELECT count(*) FROM public.calls WHERE n = 2") == "0")
                #expect(try await replica.sql("SELECT count(*) FROM pg_namespace WHERE nspname ~ 'drill'") == "0")
            }
        }

        @Test func `a report has the server's messages and no data`() async throws {
            let ours = try await Lab.shared.value.ours
            var options = ClusterOptions()
            options.dynamicPostgres = [
                "parameters: {log_statement: all, log_error_verbosity: verbose}"
            ]
            try await TestCluster.with(.embedded, members: [ours], options: options) { cluster in
                let leader = try await cluster.waitForLeader()
                try await leader.sql("CREATE ROLE app PASSWORD 'planted-password'")
                try await leader.sql("DO $$BEGIN RAISE LOG 'checkpoint starting: %', 'planted-row'; END$$")
                try await eventually("a problem quotes the log", within: .seconds(90)) {
                    _ = try? await leader.sql(
                        "SET log_error_verbosity = 'default'; DO $$BEGIN RAISE 'out of memory for %', 'planted-row'; END$$"
                    )
                    return try await leader.control("why -f json").output.contains("server-error")
                }
                try await leader.sql("CHECKPOINT")
                let archive = "\(leader.folder)/report.tar.gz"
                try await eventually("the report has the checkpoint") {
                    try await Shell.check("rm -f \(archive)")
                    _ = try await leader.control("report -o \(archive)")
                    return try await Shell.run("tar -xzOf \(archive) | grep 'checkpoint complete: wrote'").succeeded
                }
                #expect(try await Shell.run("tar -xzOf \(archive) | grep planted").output == "")
            }
        }
    }
}
