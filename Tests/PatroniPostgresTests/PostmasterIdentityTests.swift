// Who the postmaster is: a program of any name, told by where it works and when it began, and never a stranger with its pid.
// Facts: HA-017, HA-323.

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite("Who the postmaster is", .fewAtATime) struct PostmasterIdentityTests {
    /// As Nix has them: the program is called `.postgres-wrapped`, and `postgres` is a script that becomes it.
    private func renamedPrograms(in directory: String) async throws -> PostgresBinaries {
        // A relocated PostgreSQL finds its other files relative to the end of this path.
        let folder = directory + InstalledServer.folder
        var programs = installedPrograms
        let script = """
            mkdir -p \(folder) && cd \(folder) && cp \(InstalledServer.folder)/postgres .postgres-wrapped
            for path in ../lib ../share ../../../../share; do ln -s \(InstalledServer.folder)/$path $path; done
            printf '#!/bin/bash\\nexec -a "$0" %s/.postgres-wrapped "$@"\\n' \(folder) > postgres && chmod 755 postgres
            """
        let made = try await programs.run("/bin/sh", ["-c", script], by: soon())
        try #require(made.isSuccess, "\(made.errorOutput)")
        programs.binDirectory = FilePath(folder)
        return programs
    }

    private func attached(_ server: TestServer) async -> Int32? {
        await Postmaster.attach(dataDirectory: server.data, programs: server.programs, by: soon())?.pid
    }

    @Test func `a server with a renamed binary is found, and no second server can start`() async throws {
        try await withServer { server in
            let programs = try await renamedPrograms(in: server.directory)
            let postmaster = try await Postmaster.start(server.launch(), binaries: programs)
            #expect(await postmaster.waitUntilReady(by: soon()) == .ready)
            #expect(ProcessTable.executable(of: postmaster.pid)?.fileName == ".postgres-wrapped")
            #expect(await attached(server) == postmaster.pid)
            #expect(
                BinDirectoryLocator.directory(ofServerIn: FilePath(server.data))?.string == programs.binDirectory.string
            )
            let environment = Postmaster.environmentToIgnoreStalePID(in: FilePath(server.data), programName: "postgres")
            #expect(environment.isEmpty, "PostgreSQL would ignore the lock of a server that lives")

            // The clock was set since: the server seems to be younger than its file.
            let path = server.data + "/postmaster.pid"
            let text = try FileReading.text(FilePath(path))
            var lines = text.split(separator: "\n", omittingEmptySubsequences: false)
            lines[2] = "1000"
            try await server.write(path, lines.joined(separator: "\n"))
            #expect(await attached(server) == postmaster.pid)
            // And a disk that doesn't answer keeps the file.
            #expect(PIDStatus.searchProcessTable(FilePath(server.data)) == .postmaster(postmaster.pid))
            try await server.write(path, text)

            // What is left of a renamed server is found, too.
            let busy = try await SQLConnection.open(
                server.settings.localConnection(.heartbeat, statementTimeout: false), by: soon())
            let backend = await busy.backendPID
            let running = Task {
                try? await busy.query("SELECT count(*) FROM generate_series(1, 100000000000) n", by: soon(60))
            }
            try await eventually("the backend is busy") { ProcessTable.entry(backend)?.state == "R" }
            #expect(try postmaster.process.send(SIGKILL))
            await postmaster.waitForExit()
            #expect(await attached(server) == nil)
            #expect(
                await Postmaster.terminateOrphans(
                    dataDirectory: FilePath(server.data), binaries: server.programs, by: soon()))
            #expect(ProcessTable.entry(backend)?.isAlive != true)
            _ = await running.value
        }
    }

    @Test func `a server with the same path in another mount namespace is not an orphan`() async throws {
        try await withServer { server in
            let unshare = try #require(SystemInfo.findExecutable("unshare"))
            let script =
                "mount -t tmpfs none '\(server.data)' && cd '\(server.data)' && exec -a 'postgres: other' sleep 600"
            let other = try DetachedProcess.start(
                unshare, ["--mount"] + (geteuid() == 0 ? [] : ["--map-root-user"]) + ["bash", "-c", script],
                environment: ["PATH": "/usr/bin:/bin"])
            defer { _ = try? other.send(SIGKILL) }
            try await eventually("the process has its title") { PIDStatus.hasPostmasterChildTitle(other.pid) }
            #expect(
                await Postmaster.terminateOrphans(
                    dataDirectory: FilePath(server.data), binaries: server.programs, by: soon()))
            #expect(!other.hasExited)
        }
    }

    @Test func `a stranger that has got the pid is no server, and one that works there keeps PostgreSQL's own lock`()
        async throws
    {
        try await withServer { server in
            let shell = try #require(SystemInfo.findExecutable("sh"))
            for (place, isElsewhere) in [("/", true), (server.data, false)] {
                let stranger = try DetachedProcess.start(
                    shell, ["-c", "cd \(place) && exec sleep 600"], environment: EnvironmentVariables.current)
                try await eventually("it works there") { ProcessTable.entry(stranger.pid)?.name == "sleep" }
                let file = try #require(PostmasterFile("\(stranger.pid)\n\(server.data)\n1000\n"))
                #expect(
                    file.pidStatus(in: FilePath(server.data), programName: "postgres")
                        == .reusedByUnrelatedProcess(isElsewhere: isElsewhere))
                try await server.write(server.data + "/postmaster.pid", "\(stranger.pid)\n\(server.data)\n1000\n")
                #expect(await attached(server) == nil)
                let environment = Postmaster.environmentToIgnoreStalePID(
                    in: FilePath(server.data), programName: "postgres")
                #expect(environment == (isElsewhere ? ["PG_GRANDPARENT_PID": "\(stranger.pid)"] : [:]))
                _ = try stranger.send(SIGKILL)
                await stranger.waitForExit()
            }
            try DurableFile.remove(FilePath(server.data + "/postmaster.pid"))
        }
    }

    @Test func `a file that can't be read in time is no sign that nothing runs`() async throws {
        let search = await Postmaster.find(
            dataDirectory: "/tmp/there-is-none", binaries: installedPrograms, by: SystemClock().now - .seconds(1))
        guard case .inconclusive = search else {
            Issue.record("\(search)")
            return
        }
    }
}
