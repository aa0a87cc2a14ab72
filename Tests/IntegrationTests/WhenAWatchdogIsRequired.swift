// `watchdog.mode: required`: without a device no member leads and each says why; with a device the cluster works.
// Facts: HA-091, HA-291, HA-293, HA-298, API-087.

import Glibc
import TestSupport
import Testing

@testable import PatroniSupport

extension IntegrationTests {
    @Suite("When a watchdog is required") struct WhenAWatchdogIsRequired {
        static let missing = "/dev/there-is-none"

        @Test func `nobody leads before there is one, and it is stopped in the end`() async throws {
            let lab = try await Lab.shared.value
            var options = ClusterOptions()
            options.sections = ["watchdog: {mode: required, driver: testing, device: \(Self.missing)}"]
            let cluster = try await TestCluster.prepare(.embedded, members: [lab.ours], options: options)
            try await cluster.run { cluster in
                let member = cluster.members[0]
                try member.start()
                try await expectRefusal(of: member)

                let pipe = try #require(WatchdogPipe("\(cluster.folder)/dog"))
                try await Shell.check("sed -i 's|\(Self.missing)|\(pipe.path)|' \(member.configurationFile)")
                member.agent?.send(SIGHUP)
                try await cluster.waitForLeader(within: .seconds(60))
                let first = try await eventually("the watchdog counts") {
                    let heard = pipe.heard()
                    return heard.isEmpty ? nil : heard
                }
                #expect(first.hasPrefix("Ctimeout=15\n"))
                let list = try await member.control("list -e \(cluster.scope)").output
                #expect(list.contains("| Guards") && list.contains("| fencer, watchdog |"), "\(list)")

                try await member.stop()
                let heard = pipe.heard()
                #expect(heard.hasSuffix("V"), "left counting: this machine would be reset")
            }
            try await Janitor.release(cluster.folder)
        }

        private func expectRefusal(of member: TestMember) async throws {
            let finding = "watchdog device \"\(Self.missing)\" does not exist"
            let words = "Watchdog device is not usable: \(finding). HINT: Load a watchdog driver (\"modprobe softdog\")"
            try await eventually("the log says what to do") { await member.logged(words) ? true : nil }
            try await eventually("others are told") {
                try await member.report()["watchdog_failed"] == true ? true : nil
            }
            #expect(try await !Shell.run("test -e \(member.dataDirectory)/PG_VERSION").succeeded)
            let preflight = try await member.preflight()
            #expect(preflight.status == 1, "\(preflight)")
            #expect(preflight.output.contains("this member cannot become leader"), "\(preflight)")
            #expect(preflight.output.contains("the watchdog is unavailable: \(finding)"), "\(preflight)")
            #expect(preflight.output.contains(#"set "watchdog.mode" to "automatic""#), "\(preflight)")
        }
    }
}
