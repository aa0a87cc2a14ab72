// The operator's scripts: what they are told, and which one is ended by which.
// Facts: HA-301, HA-306, HA-308, HA-309, HA-406, CFG-114, CFG-118.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct CallbackTests {
    /// Scripts that write into files of a directory.
    private func scripts(_ commands: [String: String] = [:], prePromote: String? = nil) -> ScriptRunner {
        var settings = PostgresSettings(
            listenAddresses: "127.0.0.1", port: 1, connectAddress: Endpoint(host: "127.0.0.1", port: 1),
            dataDirectory: "/nowhere", passfile: "/nowhere")
        settings.callbacks = commands
        settings.prePromoteCommand = prePromote
        return ScriptRunner(scope: "batman", name: "a", settings, time: SystemClock(), logger: testLogger)
    }

    private func withDirectory(_ body: (String) async throws -> Void) async throws {
        let directory = try makePostgresDirectory()
        defer { try? FileTree.remove(FilePath(directory)) }
        try await body(directory)
    }

    @Test func `a callback is told the action, the role and the cluster`() async throws {
        try await withDirectory { directory in
            let command = "/bin/sh -c 'echo \"$@\" >> \(directory)/log' sh first"
            let callbacks = scripts(["on_start": command, "on_role_change": command])
            await callbacks.didStart(as: .replica)
            await callbacks.waitForCallbacks()
            await callbacks.didChangeRole(to: .promoted)
            await callbacks.waitForCallbacks()
            await callbacks.didStop(as: .primary)
            await callbacks.waitForCallbacks()
            let log = try FileReading.text(FilePath(directory + "/log"))
            #expect(
                log
                    == "first on_start replica batman\nfirst on_role_change primary batman\n")
        }
    }

    @Test func `a new callback ends the running one with its children, a reload ends nobody`() async throws {
        try await withDirectory { directory in
            let slow = "/bin/sh -c 'echo begun >> \(directory)/log; sleep 60 & wait; echo survived >> \(directory)/log'"
            let quick = "/bin/sh -c 'echo quick $1 >> \(directory)/log' sh"
            let callbacks = scripts(["on_start": slow, "on_reload": quick, "on_role_change": quick])
            await callbacks.didStart(as: .replica)
            try await eventually("the slow one") { FileReading.exists(FilePath(directory + "/log")) }
            await callbacks.didReload(as: .replica)
            try await eventually("the reload's") {
                try FileReading.text(FilePath(directory + "/log")).contains("quick on_reload")
            }
            await callbacks.didChangeRole(to: .primary)
            await callbacks.waitForCallbacks()
            let log = try FileReading.text(FilePath(directory + "/log"))
            #expect(
                log == "begun\nquick on_reload\nquick on_role_change\n")
        }
    }

    @Test func `pre_promote may forbid the promotion`() async throws {
        func verdict(_ command: String?) async -> Bool {
            await scripts(prePromote: command).runPrePromote() == nil
        }
        #expect(await verdict(nil))
        #expect(await verdict("/bin/true"))
        #expect(!(await verdict("/bin/false")))
        #expect(!(await verdict("/no/such/program")))
        #expect(!(await verdict("'open")))
    }
}
