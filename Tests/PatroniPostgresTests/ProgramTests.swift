// Running programs: results, bounds, and that nothing survives a deadline or a cancellation.

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite("Programs", .fewAtATime) struct ProgramTests {
    let programs = PostgresBinaries(binDirectory: "")

    func shell(_ script: String, by deadline: Moment = soon()) async throws(ProgramError) -> ProgramResult {
        try await programs.run("sh", ["-c", script], environment: ["X": "y z"], by: deadline)
    }

    @Test func `output, errors and the exit code come back`() async throws {
        let result = try await shell(#"echo "$X"; echo one >&2; echo two >&2; exit 4"#)
        #expect(result.output == "y z\n")
        #expect(result.termination == .exited(4) && !result.isSuccess)
        #expect(result.errorSummary == "two")
        #expect(try await shell("kill -9 $$").termination == .signalled(9))
        let echoed = try await programs.run("cat", [], input: "typed", by: soon())
        #expect(echoed.output == "typed")
    }

    @Test func `endless output is read but not kept`() async throws {
        let result = try await programs.run(
            "sh", ["-c", "head -c 10000000 /dev/zero; echo done >&2"], output: .captured(limit: 1000), by: soon())
        #expect(result.isSuccess && result.output.utf8.count == 1000 && result.errorOutput == "done\n")
    }

    @Test func `a program that is not there is an error with its name`() async {
        await #expect(throws: ProgramError.notStarted(executable: "no-such", reason: "executable not found")) {
            try await programs.run("no-such", [], by: soon())
        }
        await #expect(throws: ProgramError.notStarted(executable: "/no/such", reason: "executable not found")) {
            try await programs.run("/no/such", [], by: soon())
        }
    }

    @Test func `the deadline ends the program and what it started`() async throws {
        let begin = time.now
        await #expect(throws: ProgramError.timedOut(executable: "sh")) {
            try await shell("sleep 4242 & sleep 4242", by: begin + .milliseconds(200))
        }
        #expect(time.now - begin < .seconds(9), "SIGTERM was enough")
        try await waitUntilGone("4242")
    }

    @Test func `cancelling the task ends the program and what it started`() async throws {
        let running = Task { try await shell("sleep 4343 & sleep 4343", by: .distantFuture) }
        try await eventually("both programs have started", within: .seconds(60), every: .milliseconds(20)) {
            sleepers("4343").count >= 2
        }
        running.cancel()
        await #expect(throws: ProgramError.cancelled(executable: "sh")) { try await running.value }
        try await waitUntilGone("4343")
    }

    @Test func `a program that is killed takes what it started along`() async throws {
        let result = try await shell("sleep 4344 > /dev/null 2>&1 & kill -9 $$", by: soon())
        #expect(result.termination == .signalled(9))
        try await waitUntilGone("4344")
        // It may have our pipes, too, as pg_basebackup's helper has.
        #expect(try await shell("sleep 4345 & kill -9 $$", by: soon()).termination == .signalled(9))
        try await waitUntilGone("4345")
    }

    @Test func `what a program leaves running on purpose is not waited for`() async throws {
        let result = try await shell("echo begun; sleep 4346 & exit 0", by: soon())
        #expect(result.isSuccess && result.output == "begun\n")
        for sleeper in sleepers("4346") { kill(sleeper.pid, SIGKILL) }
    }

    /// A signal takes a moment to arrive.
    func waitUntilGone(_ argument: String) async throws {
        try await eventually("sleep \(argument) has exited", within: .seconds(60), every: .milliseconds(20)) {
            sleepers(argument).isEmpty
        }
    }

    func sleepers(_ argument: String) -> [ProcessEntry] {
        ProcessTable.all().filter { ProcessTable.commandLine(of: $0.pid) == ["sleep", argument] }
    }

    @Test func `names and directories make paths`() {
        var programs = PostgresBinaries(binDirectory: "/usr/lib/pg/", programNames: ["pg_ctl": "pg_ctl15"])
        #expect(programs.path(.pgCtl) == "/usr/lib/pg/pg_ctl15")
        #expect(programs.path(.initdb) == "/usr/lib/pg/initdb")
        programs.binDirectory = ""
        #expect(programs.path(.postgres) == "postgres")
    }

    @Test func `a program may write to our own output`() async throws {
        let result = try await programs.run("true", [], output: .inherited, by: soon())
        #expect(result.isSuccess && result.output.isEmpty)
    }
}
