// A standby that receives no WAL from its upstream says why, and costs little while it waits.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("When replicas can't stream") struct WhenReplicasCantStream {
        static var options: ClusterOptions {
            var options = ClusterOptions()
            options.dynamicPostgres = [
                "use_pg_rewind: true",
                "parameters: {wal_keep_size: 16MB, max_slot_wal_keep_size: 16MB, min_wal_size: 32MB}",
            ]
            // initdb's own pg_hba.conf lets every local user replicate without a password.
            options.postgres = [
                "pg_hba: ['local all all trust', 'host replication replicator 127.0.0.1/32 md5', 'host all all 127.0.0.1/32 md5']"
            ]
            return options
        }

        @Test func `a password that has changed, then WAL that is gone`() async throws {
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.embedded, members: [ours, ours], options: Self.options) { cluster in
                let leader = try await cluster.waitForLeader()
                let standby = try #require(try await cluster.replicas().first)
                try await leader.sql("ALTER USER replicator PASSWORD 'another'")
                try await leader.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
                try await eventually("\(standby.name) says why") {
                    let line = try await Shell.run("grep 'WARNING: .* but nothing is streamed: ' \(standby.logFile)")
                        .output
                    return line.contains("password authentication failed") ? true : nil
                }
                try await leader.sql("ALTER USER replicator PASSWORD 'secret-r'")
                try await cluster.waitForStreaming(standby)

                try await standby.stop()
                for _ in 1...6 {
                    try await leader.sql("SELECT pg_logical_emit_message(false, 'test', 'x')")
                    try await leader.sql("SELECT pg_switch_wal()")
                }
                try await leader.sql("CHECKPOINT")
                let heard = try await ServiceEar.open(in: cluster.folder)
                try standby.start(with: ["NOTIFY_SOCKET": heard.socket, "WATCHDOG_USEC": "6000000"])
                try await eventually("\(standby.name) says what helps") {
                    let why = try await standby.control("why").output
                    return why.contains("has already been removed; the replica must be reinitialized")
                        && why.contains(#/Reinitialize \S+ \(.*\)\. .*: [\d.]+ MB, about .+ at 100 MB\/s/#) ? true : nil
                }
                #expect(try await standby.control("reinit batman \(standby.name) --force --wait").succeeded)
                try await cluster.waitForStreaming(standby)
                try await expectReports(of: standby, heard)
            }
        }

        @Test func `a starting replica keeps its data while restore_command fails`() async throws {
            let ours = try await Lab.shared.value.ours
            var options = Self.options
            options.dynamicPostgres.append("remove_data_directory_on_rewind_failure: true")
            options.postgres.append("recovery_conf: {restore_command: 'false'}")
            try await TestCluster.with(.embedded, members: [ours, ours], options: options) { cluster in
                let leader = try await cluster.waitForLeader()
                let standby = try #require(try await cluster.replicas().first)
                let data = standby.dataDirectory
                try await standby.stop()
                // The WAL ends directly after the backup's checkpoint record, so the server cannot become consistent.
                try await Shell.check(
                    """
                    rm -r \(data) && PGPASSWORD=secret-r \(cluster.lab.postgresPrograms)/pg_basebackup -D \(data) -c fast \
                    -h 127.0.0.1 -p \(leader.postgresPort) -U replicator && cd \(data) && touch kept &&
                    chown -R --reference=\(leader.dataDirectory) . && set -- pg_wal/0* &&
                    truncate -s $((0x$(sed -n 's|^CHECKPOINT LOCATION: .*/||p' backup_label) % 16777216 + 128)) $1 &&
                    truncate -s 16M $1 && shift && rm -f "$@"
                    """)
                for _ in 1...6 { try await leader.sql("SELECT pg_create_restore_point('a'), pg_switch_wal()") }
                try await leader.sql("CHECKPOINT")
                try standby.start()
                try await eventually("the agent has diagnosed the stall", within: .seconds(90)) {
                    try await Shell.run("grep 'WARNING: .*has already been removed' \(standby.logFile)").succeeded
                }
                try await steadily("the data is kept", for: .seconds(5), every: .seconds(1)) {
                    try await Shell.run("test -e \(data)/kept").succeeded
                }
            }
        }

        /// What systemd hears of a service with `Type=notify` (HA-001, HA-011, CFG-284, CFG-515, TOOL-072).
        private func expectReports(of member: TestMember, _ heard: ServiceEar) async throws {
            #expect(try await heard.messages().first { !$0.hasPrefix("EXTEND_TIMEOUT_USEC=") } == "READY=1")
            try await eventually("a sign of life") { try await heard.messages().contains("WATCHDOG=1") ? true : nil }
            let before = try await heard.messages().count
            #expect(try await member.control("reload batman \(member.name) --force").succeeded)
            try await eventually("the reload is over") {
                // What was there before may still have something to say.
                let news = try await heard.messages().dropFirst(before).drop {
                    !$0.hasPrefix("RELOADING=1 MONOTONIC_USEC=")
                }
                return news.last { $0 != "WATCHDOG=1" } == "READY=1" ? true : nil
            }
            try await member.stop()
            #expect(try await heard.messages().contains("STOPPING=1"))
        }
    }
}

/// Listens as systemd does, on an abstract socket.
struct ServiceEar: Sendable {
    let socket: String
    private let file: String

    static func open(in folder: String) async throws -> ServiceEar {
        let (socket, file) = ("@\(folder)/notify", "\(folder)/notified")
        let script = """
            import socket
            ear = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
            ear.bind('\\0\(folder)/notify')
            with open('\(file)', 'w', buffering=1) as out:
                while True: out.write(ear.recv(4096).decode().replace('\\n', ' ') + '\\n')
            """
        _ = try Daemon("listener", command: ["/usr/bin/python3", "-c", script], logFile: "\(folder)/listener.log")
        try await eventually("somebody listens") { try await Shell.run("test -e \(file)").succeeded ? true : nil }
        return ServiceEar(socket: socket, file: file)
    }

    /// One a message; line breaks have become spaces.
    func messages() async throws -> [String] {
        try await Shell.check("cat \(file)").split(separator: "\n").map(String.init)
    }
}
