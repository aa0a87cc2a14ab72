// PostgreSQL under another name, or with capabilities, which hide its file and its working directory from its own user: the agent
// and the fencer recognise it all the same, or say that they don't.

import Glibc
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Servers that are hard to recognise", .edge, .enabled(if: getuid() == 0, "capabilities are given by root"))
    struct EdgeNames {
        enum Disguise: String, CaseIterable, Sendable {
            /// As on Nix: `postgres` is a script that becomes `.postgres-wrapped`.
            case renamed
            /// As in manuals about huge pages: `setcap cap_ipc_lock=ep postgres`.
            case hidden
        }

        /// PostgreSQL's programs below the folder, with the server disguised.
        private func programs(_ disguise: Disguise, of lab: Lab, in folder: String) async throws -> String {
            let change =
                switch disguise {
                case .renamed:
                    """
                    mv postgres .postgres-wrapped
                    printf '#!/bin/bash\\nexec -a "$0" %s/.postgres-wrapped "$@"\\n' "$PWD" > postgres
                    """
                case .hidden: "setcap cap_ipc_lock=ep postgres"
                }
            try await Shell.check(
                """
                set -e; mkdir \(folder)/programs; cd \(folder)/programs
                ln -s \(lab.postgresPrograms)/* . && rm postgres && cp \(lab.postgresPrograms)/postgres postgres
                \(change)
                chmod 755 . postgres
                """)
            return "\(folder)/programs"
        }

        private func prepare(
            _ disguise: Disguise, _ store: StoreKind, members: Int, options: ClusterOptions = .init()
        ) async throws -> TestCluster {
            let lab = try await Lab.shared.value
            let cluster = try await TestCluster.prepare(
                store, members: Array(repeating: lab.ours, count: members), options: options)
            let programs = try await programs(disguise, of: lab, in: cluster.folder)
            for member in cluster.members {
                try await Shell.check("sed -i 's|bin_dir: .*|bin_dir: \(programs)|' \(member.configurationFile)")
            }
            return cluster
        }

        @Test(arguments: Disguise.allCases)
        func `a killed agent finds its primary again, and a frozen one's is ended in time`(_ disguise: Disguise)
            async throws
        {
            let cluster = try await prepare(disguise, .etcd3, members: 2)
            try await cluster.run { cluster in
                try cluster.members[0].start()
                try await cluster.waitForLeader(within: .seconds(60))
                try cluster.members[1].start()
                try await cluster.becomeHealthy()
                let old = try await cluster.waitForLeader()
                let other = try #require(cluster.members.first { $0 !== old })
                let pid = try #require(await old.postmasterPID())
                try await expectDisguise(disguise, pid, cluster.lab)

                try await old.killAgent()
                try old.start()
                try await eventually("the new agent knows PostgreSQL") {
                    await old.logged("found a running PostgreSQL server (PID \(pid))") ? true : nil
                }
                try await steadily("\(old.name) is the only primary", for: .seconds(10)) {
                    let (isPrimary, isOther) = (await old.isWritable, await other.isWritable)
                    return isPrimary && !isOther
                }
                #expect(await old.postmasterPID() == pid)
                #expect(try await old.timeline() == 1)

                try await cluster.write("CREATE TABLE away (t text)")
                let writer = Task { await lastWrite(to: old) }
                old.agent?.send(SIGSTOP)
                try await cluster.waitForLeader(otherThan: old, within: .seconds(60))
                let began = ContinuousClock.now
                let isSuspended = await old.isPostmasterSuspended()
                #expect(await old.postmasterPID() == nil || isSuspended)
                let last = try #require(await writer.value)
                #expect(last < began, "two servers took writes")
                old.agent?.send(SIGCONT)
                try await cluster.waitForStreaming(old, within: .seconds(60))
                #expect(await old.logged("the agent was frozen until the deadline of the fencer"))
                for member in cluster.members { try await member.stop() }
            }
            try await Janitor.release(cluster.folder)
        }

        /// Checks that the agent's user can't recognise this server by its name or its working directory.
        private func expectDisguise(_ disguise: Disguise, _ pid: Int32, _ lab: Lab) async throws {
            let asUser = lab.asUser.joined(separator: " ")
            switch disguise {
            case .renamed:
                #expect(try await Shell.check("\(asUser) readlink /proc/\(pid)/exe").hasSuffix("/.postgres-wrapped"))
            case .hidden: #expect(try await !Shell.run("\(asUser) readlink /proc/\(pid)/cwd").succeeded)
            }
        }

        /// When the last write was accepted before one was refused.
        private func lastWrite(to member: TestMember) async -> ContinuousClock.Instant? {
            var last: ContinuousClock.Instant?
            while !Task.isCancelled {
                do {
                    try await member.sql("INSERT INTO away VALUES ('x')")
                    last = .now
                } catch { return last }
            }
            return last
        }

        @Test(arguments: [false, true])
        func `a fencer that can't see PostgreSQL says so, and where one is required nobody leads`(_ isRequired: Bool)
            async throws
        {
            var options = ClusterOptions()
            options.sections = ["fencer: {mode: \(isRequired ? "required" : "automatic")}"]
            let cluster = try await prepare(.hidden, .embedded, members: 1, options: options)
            try await cluster.run { cluster in
                let member = cluster.members[0]
                // With this option /proc hides other users' processes, and a process with capabilities counts as another user's.
                let command =
                    "mount -t proc -o hidepid=2 proc /proc && exec \(cluster.lab.asUser.joined(separator: " ")) "
                    + "\(member.implementation.agent) \(member.configurationFile)"
                let agent = try Daemon(
                    "agent without a view", command: ["/usr/bin/unshare", "-m", "/bin/sh", "-c", command],
                    logFile: member.logFile)
                try await eventually("the log says it", within: .seconds(60)) {
                    await member.logged("is not visible to this user in /proc") ? true : nil
                }
                if isRequired {
                    try await eventually("it gives way", within: .seconds(60)) {
                        await member.logged("fencer.mode is \"required\", but the fencer cannot") ? true : nil
                    }
                    try await steadily("it is no primary", for: .seconds(5)) { await !member.isWritable }
                } else {
                    try await eventually("it leads", within: .seconds(60)) { await member.isWritable ? true : nil }
                    try await eventually("operators see it") {
                        try await member.control("list -e \(cluster.scope)").output.contains("none: the fencer cannot")
                            ? true : nil
                    }
                }
                try await agent.end(SIGTERM, within: .seconds(60))
            }
            try await Janitor.release(cluster.folder)
        }
    }
}
