// What an agent that was killed has left at work on the data directory.

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite struct StrayProgramTests {
    private static let programs = PostgresBinaries(binDirectory: "")

    /// Something that is called as pg_basebackup is, and sleeps. `isHelper`: whoever has begun it is gone.
    private static func begin(_ directory: String, isHelper: Bool) throws {
        let name = "exec -a pg_basebackup python3 -c 'import time; time.sleep(300)' --pgdata=\(directory)"
        _ = try DetachedProcess.start("/bin/bash", ["-c", isHelper ? "(\(name)) & exit 0" : name], environment: [:])
    }

    private static func all(_ directory: String) -> [ProcessEntry] {
        ProcessTable.all().filter { process in
            let words = ProcessTable.commandLine(of: process.pid)
            return words.first == "pg_basebackup" && words.contains("--pgdata=" + directory)
        }
    }

    private static func find(_ directory: String) async -> OrphanedTool? {
        await OrphanedTool.find(workingOn: FilePath(directory), programs, by: SystemClock().now + .seconds(100))
    }

    @Test func `a running base backup is found`() async throws {
        let directory = "/tmp/stray-\(SystemInfo.processID)-copy"
        try Self.begin(directory, isHelper: false)
        try await eventually("the process has started") { !Self.all(directory).isEmpty }
        let stray = await Self.find(directory)
        #expect(stray?.name == "pg_basebackup")
        if let stray { kill(stray.pid, SIGKILL) }
        try await eventually("no orphan is found") { await Self.find(directory) == nil }
    }

    @Test func `a helper process without its parent is terminated`() async throws {
        let directory = "/tmp/stray-\(SystemInfo.processID)-helper"
        try Self.begin(directory, isHelper: true)
        try await eventually("the process has started") { !Self.all(directory).isEmpty }
        try await eventually("no orphan is found") { await Self.find(directory) == nil }
        try await eventually("the helper has exited") { Self.all(directory).isEmpty }
    }
}
