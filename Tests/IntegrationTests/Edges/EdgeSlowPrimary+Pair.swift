// A primary and a replica whose storage a test can stall.

import Glibc
import TestSupport
import Testing

extension IntegrationTests.EdgeSlowPrimary {
    /// Blocks each sync of a file for as long as its path matches the pattern in the file `STALL`.
    private static let stallLibrary = """
        #include <fnmatch.h>
        #include <stdio.h>
        #include <stdlib.h>
        #include <unistd.h>
        int fsync(int fd) {
            char link[64], path[1024] = "", pattern[1024];
            snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
            if (readlink(link, path, sizeof path - 1) < 0) return 0;
            for (FILE *file; (file = fopen(getenv("STALL"), "re")); usleep(50000)) {
                int matches = fscanf(file, "%1023s", pattern) == 1 && fnmatch(pattern, path, 0) == 0;
                fclose(file);
                if (!matches) break;
            }
            return 0;
        }
        int fdatasync(int fd) { return fsync(fd); }
        """

    struct Pair {
        let cluster: TestCluster
        let stallFile: String
        let postmaster: Int32?
        var primary: TestMember { cluster.members[0] }
        var replica: TestMember { cluster.members[1] }

        func stall(_ pattern: String) async throws { try await Shell.check("echo '\(pattern)' > \(stallFile)") }
        func endStall() async throws { try await Shell.check("rm \(stallFile)") }

        func expectPrimarySurvives(for duration: Duration) async throws {
            try await steadily("the primary keeps running", for: duration, every: .seconds(1)) {
                await primary.postmasterPID() == postmaster
            }
        }

        /// Stops the agents, their fencers and their servers, as a pause of the hosts does.
        func pause(_ members: [TestMember], for duration: Duration) async throws {
            var (fencers, others) = ([Int32](), [Int32]())
            for member in members {
                let found = try await Shell.check("pgrep -f '^patroni: fencer for \(member.dataDirectory)/'")
                fencers += found.split(whereSeparator: \.isNewline).compactMap { Int32($0) }
                member.agent?.send(SIGSTOP)
                others += try await member.freezePostgres()
            }
            for pid in fencers { kill(pid, SIGSTOP) }
            try await Task.sleep(for: duration)
            for pid in others + fencers { kill(pid, SIGCONT) }
            for member in members { member.agent?.send(SIGCONT) }
        }
    }

    static func withPair(
        _ settings: [String] = [], postgres: [String] = [], _ body: (Pair) async throws -> Void
    ) async throws {
        let lab = try await Lab.shared.value
        let folder = try await Shell.check("mktemp -d \(lab.folder)/stall.XXXXXX")
        try await Shell.check(
            "chmod 755 \(folder) && printf %s \(Shell.quoted(stallLibrary)) | cc -shared -fPIC -o \(folder)/stall.so -x c -"
        )
        var options = ClusterOptions()
        let names = settings.map { $0.prefix { $0 != ":" } }
        options.dynamic = options.dynamic.filter { !names.contains($0.prefix { $0 != ":" }) } + settings
        options.postgres = postgres
        options.environment = ["LD_PRELOAD": "\(folder)/stall.so", "STALL": "\(folder)/pattern"]
        try await TestCluster.with(.etcd3, members: [lab.ours, lab.ours], options: options) { cluster in
            try await cluster.write("CREATE TABLE t (id int)")
            try await eventually("the synchronous standby") {
                try await cluster.key("sync").contains(cluster.members[1].name)
                    || !settings.contains("synchronous_mode: true") ? true : nil
            }
            // The standby can take over once a heartbeat has announced `/sync`.
            try await Task.sleep(for: .seconds(3))
            try await body(
                Pair(
                    cluster: cluster, stallFile: "\(folder)/pattern",
                    postmaster: await cluster.members[0].postmasterPID()))
        }
    }
}
