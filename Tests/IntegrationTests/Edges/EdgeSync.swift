// Synchronous standbys where the disk is slow, and where another program streams under a member's name.

import Glibc
import PatroniClusterModel
import TestSupport
import Testing

/// A library that makes the checkpointer hang in the fsync of a table as long as there is a file `slow` beside the data
/// directory. WAL is still written to the disk, as on machines with a separate disk for it.
private struct SlowDisk {
    let library: String

    private static let source = """
        #define _GNU_SOURCE
        #include <dlfcn.h>
        #include <stdio.h>
        #include <string.h>
        #include <unistd.h>
        int fsync(int fd) {
            static int (*real)(int);
            char title[256] = "", link[64], path[4096];
            if (!real) real = dlsym(RTLD_NEXT, "fsync");
            snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
            ssize_t length = readlink(link, path, sizeof path - 1);
            path[length < 0 ? 0 : length] = 0;
            FILE *file = fopen("/proc/self/cmdline", "r");
            if (file) {
                title[fread(title, 1, sizeof title - 1, file)] = 0;
                fclose(file);
            }
            while (strstr(title, "checkpointer") && strstr(path, "/data/base/") && access("../slow", F_OK) == 0) usleep(20000);
            return real(fd);
        }
        """

    init() async throws {
        let folder = try await Shell.check("mktemp -d \(try await Lab.shared.value.folder)/slow.XXXXXX")
        library = "\(folder)/slow.so"
        try await Shell.check(
            """
            cat > \(folder)/slow.c <<'C'
            \(Self.source)
            C
            cc -shared -fPIC -o \(library) \(folder)/slow.c -ldl && chmod 755 \(folder)
            """)
    }

    /// Returns when the checkpointers of all `members` hang.
    static func slowDown(_ members: [TestMember], under leader: TestMember) async throws {
        // A standby writes a restartpoint where its primary wrote a checkpoint.
        try await leader.sql("CREATE TABLE written AS SELECT generate_series(1, 10000) AS id")
        try await leader.sql("CHECKPOINT")
        let end = try await leader.sql("SELECT pg_current_wal_lsn()")
        for member in members {
            try await eventually("\(member.name) has it all") {
                try await member.sql("SELECT pg_last_wal_replay_lsn() >= '\(end)'") == "t" ? true : nil
            }
            try await Shell.check("touch \(member.folder)/slow")
            let conninfo = TestMember.conninfo([member.postgresPort])
            let checkpoint = "\(member.lab.postgresPrograms)/psql -XAtq \(Shell.quoted(conninfo)) -c CHECKPOINT"
            try await Shell.check("setsid nohup \(checkpoint) > /dev/null 2>&1 &")
            try await eventually("the checkpointer of \(member.name) hangs") {
                try await member.sql(
                    "SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'checkpointer'") == "DataFileSync"
                    ? true : nil
            }
        }
    }

    static func speedUp(_ members: [TestMember]) async throws {
        for member in members { try await Shell.check("rm -f \(member.folder)/slow") }
    }
}

extension IntegrationTests {
    @Suite("Commits in rare conditions", .edge) struct EdgeSync {
        private static func options(_ mode: String, _ disk: SlowDisk? = nil) -> ClusterOptions {
            var options = ClusterOptions()
            options.dynamic.append("synchronous_mode: \(mode)")
            if let disk { options.environment["LD_PRELOAD"] = disk.library }
            return options
        }

        private static func sync(_ cluster: TestCluster) async throws -> SyncState {
            SyncState(stored: try await cluster.key("sync"), version: nil)
        }

        private static func waitForSynchronous(_ cluster: TestCluster, _ count: Int) async throws {
            try await eventually("\(count) in /sync", within: .seconds(60)) {
                try await sync(cluster).standbys.count == count ? true : nil
            }
        }

        private static func names(_ member: TestMember) async throws -> String {
            try await member.sql("SHOW synchronous_standby_names")
        }

        /// Whether the commit gets no answer. No timeout of PostgreSQL ends it.
        private static func waits(_ member: TestMember, _ statement: String) async throws -> Bool {
            let result = try await Shell.run(
                "timeout 5 \(member.lab.postgresPrograms)/psql -XAtq "
                    + "\(Shell.quoted(TestMember.conninfo([member.postgresPort]))) -c \(Shell.quoted(statement))")
            #expect(result.succeeded || result.status == 124, "\(result)")
            return result.status == 124
        }

        private static func receiver(of member: TestMember) async throws -> Int32 {
            try await eventually("\(member.name) streams") {
                Int32(try await member.sql("SELECT pid FROM pg_stat_wal_receiver WHERE status = 'streaming'"))
            }
        }

        @Test func `a new primary's commits wait from the first one on, though its checkpointer hangs`() async throws {
            let disk = try await SlowDisk()
            try await TestCluster.with(.etcd3, options: Self.options("quorum", disk)) { cluster in
                let old = try await cluster.waitForLeader()
                try await Self.waitForSynchronous(cluster, 2)
                let standbys = try await cluster.replicas()
                for standby in standbys {
                    try await eventually("\(standby.name) stands ready") {
                        try await Self.names(standby).hasPrefix("ANY 1") ? true : nil
                    }
                }
                try await SlowDisk.slowDown(standbys, under: old)
                try await old.killNode()
                let leader = try await cluster.waitForLeader(otherThan: old)
                let other = try #require(standbys.first { $0 !== leader })
                try await eventually("commits wait for \(other.name)") {
                    try await Self.names(leader) == "ANY 1 (\(other.name))" ? true : nil
                }
                let receiver = try await Self.receiver(of: other)
                kill(receiver, SIGSTOP)
                defer { kill(receiver, SIGCONT) }
                #expect(try await Self.waits(leader, "INSERT INTO written VALUES (0)"), "only \(leader.name) has it")
                kill(receiver, SIGCONT)
                try await SlowDisk.speedUp(standbys)
                try await cluster.becomeHealthy()
                try await Self.waitForSynchronous(cluster, 2)
            }
        }

        @Test func `a standby is not in the key before commits wait for it`() async throws {
            let disk = try await SlowDisk()
            try await TestCluster.with(.etcd3, options: Self.options("true", disk)) { cluster in
                let old = try await cluster.waitForLeader()
                try await Self.waitForSynchronous(cluster, 1)
                let standbys = try await cluster.replicas()
                try await SlowDisk.slowDown(standbys, under: old)
                try await old.killNode()
                let leader = try await cluster.waitForLeader(otherThan: old)
                let other = try #require(standbys.first { $0 !== leader })
                try await eventually("PostgreSQL shows \(other.name)") {
                    try await Self.names(leader) == other.name ? true : nil
                }
                #expect(!(try await Self.waits(leader, "INSERT INTO written VALUES (0)")))
                try await steadily("nobody is in the key", for: .seconds(4)) {
                    try await Self.sync(cluster).standbys.isEmpty
                }
                try await SlowDisk.speedUp(standbys)
                try await Self.waitForSynchronous(cluster, 1)
            }
        }

        @Test func `the last one of two waits for nobody, though its checkpointer hangs`() async throws {
            let disk = try await SlowDisk()
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours, ours], options: Self.options("quorum", disk)) {
                cluster in
                let old = try await cluster.waitForLeader()
                try await Self.waitForSynchronous(cluster, 1)
                let standbys = try await cluster.replicas()
                try await SlowDisk.slowDown(standbys, under: old)
                try await old.killNode()
                let leader = try await cluster.waitForLeader(otherThan: old)
                #expect(try await Self.names(leader) == "")
                #expect(!(try await Self.waits(leader, "INSERT INTO written VALUES (0)")))
                try await SlowDisk.speedUp(standbys)
                try await cluster.becomeHealthy()
                try await Self.waitForSynchronous(cluster, 1)
            }
        }

        @Test func `what else bears the name of a synchronous standby confirms nothing in its place`() async throws {
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours, ours], options: Self.options("true")) { cluster in
                let leader = try await cluster.waitForLeader()
                try await Self.waitForSynchronous(cluster, 1)
                let standby = try #require(try await cluster.replicas().first)
                try await leader.sql("CREATE TABLE rows (id bigint)")
                let folder = try await Shell.check("mktemp -d \(cluster.folder)/received.XXXXXX")
                let stranger = try Daemon(
                    "stranger",
                    command: [
                        "\(cluster.lab.postgresPrograms)/pg_receivewal", "-D", folder, "--synchronous", "-d",
                        "host=127.0.0.1 port=\(leader.postgresPort) user=replicator application_name=\(standby.name)",
                    ], logFile: "\(folder).log", environment: ["PGPASSWORD": "secret-r"])
                defer { stranger.send(SIGKILL) }
                try await eventually("commits wait for both") {
                    try await Self.names(leader) == "2 (\(standby.name))" ? true : nil
                }
                try await Self.waitForSynchronous(cluster, 1)
                #expect(
                    try await Shell.run("grep -F 'both use the application_name' \(leader.logFile)").succeeded,
                    "the operator isn't told")
                let receiver = try await Self.receiver(of: standby)
                kill(receiver, SIGSTOP)
                defer { kill(receiver, SIGCONT) }
                #expect(try await Self.waits(leader, "INSERT INTO rows VALUES (1)"), "the standby hasn't got it")
                kill(receiver, SIGCONT)
                try await stranger.end()
                try await eventually("commits wait for the standby alone") {
                    try await Self.names(leader) == standby.name ? true : nil
                }
                try await leader.sql("INSERT INTO rows VALUES (2)")
            }
        }
    }
}
