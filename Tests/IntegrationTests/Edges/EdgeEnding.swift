// An agent whose callbacks hang ends all the same.

import Glibc
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Ending with a callback that hangs", .edge) struct EdgeEnding {
        @Test func `the agent ends, and the callback of its end is begun`() async throws {
            let lab = try await Lab.shared.value
            var options = ClusterOptions()
            let cluster = try await TestCluster.prepare(.embedded, members: [lab.ours], options: options)
            let script = "\(cluster.folder)/hang"
            // The script is run by its path, so that its remaining processes end with the cluster.
            try await Shell.check(
                "printf '#!/bin/bash\\ntrap \"\" TERM\\necho \"$1\" >> %s.log\\nwhile :; do sleep 1; done\\n' \(script) > \(script) "
                    + "&& chmod 755 \(script)")
            options.postgres = ["callbacks: {on_start: \(script), on_role_change: \(script), on_stop: \(script)}"]
            let member = cluster.members[0]
            try await cluster.writeFiles(of: member, options)
            try await cluster.run { cluster in
                try member.start()
                try await cluster.waitForLeader(within: .seconds(60))
                try await eventually("a callback hangs") {
                    try await Shell.run("grep -q on_start \(script).log").succeeded ? true : nil
                }
                try await member.agent?.end(SIGTERM, within: .seconds(50))
                #expect(await member.postmasterPID() == nil)
                #expect(try await Shell.run("grep -q on_stop \(script).log").succeeded)
                #expect(await member.logged("timed out waiting for a callback to finish"))
            }
            try await Janitor.release(cluster.folder)
        }
    }
}
