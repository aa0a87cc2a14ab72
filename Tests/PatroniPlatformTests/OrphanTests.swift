// Processes that are not children of the process that starts them.

import Glibc
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniPlatform

@Suite struct OrphanTests {
    @Test func `an orphan has another parent and can be signalled and awaited`() async throws {
        let process = try DetachedProcess.startOrphan("/bin/sleep", ["60"], environment: [:])
        let entry = ProcessTable.entry(process.pid)
        #expect(try process.send(SIGTERM))
        #expect(entry?.sessionID == process.pid && entry?.parentPID != SystemInfo.processID)
        #expect(await process.waitForExit(by: SystemClock().now + .seconds(30)))
    }

    @Test func `an orphan that exits at once still has a handle`() async throws {
        for _ in 0..<50 {
            let process = try DetachedProcess.startOrphan("/bin/false", [], environment: [:])
            #expect(await process.waitForExit(by: SystemClock().now + .seconds(30)))
        }
    }

    @Test func `a missing program is reported`() {
        #expect(throws: SpawnError(executable: "/no/such", cause: Errno(ENOENT))) {
            try DetachedProcess.startOrphan("/no/such", [], environment: [:])
        }
    }
}
