// What preflight makes of what it sees.

import PatroniClusterModel
import PatroniConfiguration
import SystemPackage
import Testing

@testable import PatroniAgent
@testable import PatroniPlatform
@testable import PatroniPostgres
@testable import PatroniSupport

@Suite("Preflight") struct PreflightTests {
    @Test func `one thing that is in the way makes the status 1, a warning does not`() {
        let good = PreflightFinding.ok("a", "fine")
        let doubtful = PreflightFinding("b", .warning, "slow")
        let bad = PreflightFinding("long name", .failure, "gone", remedy: "bring it back\nquickly")
        #expect(PreflightReport(findings: [good, doubtful]).exitStatus == 0)
        #expect(PreflightReport(findings: [good, doubtful, bad]).exitStatus == 1)
        #expect(
            PreflightReport(findings: [good, doubtful, bad]).text == """
                ok    a          fine
                warn  b          slow
                FAIL  long name  gone
                                 → bring it back
                                 → quickly
                not ready: 1 of 3 checks failed, 1 warning

                """)
        #expect(PreflightReport(findings: [good]).text.hasSuffix("\nready\n"))
        #expect(
            PreflightReport(findings: [bad], missingPermissionsManifest: "kind: Role").json.text()
                == #"{"ready":false,"findings":[{"check":"long name","verdict":"fail","saw":"gone","#
                + #""remedy":"bring it back\nquickly"}],"manifest":"kind: Role"}"#)
    }

    private func speed(_ milliseconds: Int64...) -> PreflightFinding.Verdict {
        Preflight.latencyFinding(milliseconds.map { .milliseconds($0) }, settings: ClusterSettings()).verdict
    }

    @Test func `a store is fast enough when its slowest answer leaves room for repetitions`() {
        // retry_timeout and loop_wait are 10 s.
        #expect(speed(2, 3, 900) == .ok)
        #expect(speed(2, 3, 2500) == .warning)
        #expect(speed(1000, 1000, 1000) == .warning)
        #expect(speed(2, 3, 10_000) == .failure)
        #expect(speed() == .warning)
    }

    @Test func `clocks may differ by what a date in whole seconds can't tell`() {
        #expect(Preflight.clockSkewFinding(.milliseconds(-1900)).verdict == .ok)
        #expect(Preflight.clockSkewFinding(.seconds(5)).verdict == .warning)
        let behind = Preflight.clockSkewFinding(.seconds(-90))
        #expect(behind.verdict == .failure)
        #expect(behind.detail == "the local clock is 90 s behind the DCS clock")
    }

    @Test func `what guards the lease is told, and why something doesn't`() {
        let missing = WatchdogProblem(finding: "/dev/watchdog is not there", remedy: "load a driver")
        let both = Preflight.fencerAndWatchdogFinding(fencer: .automatic, watchdog: .automatic, problem: nil)
        #expect(both == .ok("guards", "fencer, watchdog"))
        let fencer = Preflight.fencerAndWatchdogFinding(fencer: .automatic, watchdog: .automatic, problem: missing)
        #expect(fencer == .ok("guards", "fencer (watchdog not in use: /dev/watchdog is not there)"))
        let none = Preflight.fencerAndWatchdogFinding(fencer: .off, watchdog: .automatic, problem: missing)
        #expect(none.verdict == .warning)
        #expect(none.detail.hasPrefix("none: fencer.mode is off; /dev/watchdog is not there."))
        let required = Preflight.fencerAndWatchdogFinding(fencer: .automatic, watchdog: .required, problem: missing)
        #expect(required.verdict == .failure && required.remedy?.hasPrefix("load a driver") == true)
    }

    @Test func `a data directory of somebody else, or of another version, is in the way`() {
        func access(_ user: UInt32, _ mode: UInt32) -> PreflightFinding {
            Preflight.dataDirectoryPermissionsFinding(
                "/d", FileOwnership(userID: user, groupID: 0, mode: mode), user: 5)
        }
        #expect(access(5, 0o700).verdict == .ok)
        #expect(access(5, 0o2770).verdict == .warning)
        #expect(access(0, 0o700).verdict == .failure)
        #expect(access(0, 0o700).remedy?.contains("chown -R 5") == true)
        #expect(Preflight.versionFinding(dataVersion: nil, binaryVersion: 15).verdict == .ok)
        #expect(Preflight.versionFinding(dataVersion: 15, binaryVersion: 15).verdict == .ok)
        #expect(Preflight.versionFinding(dataVersion: 14, binaryVersion: 15).verdict == .failure)
    }

    @Test func `a full or read-only volume fails the check`() {
        func space(_ size: UInt64, _ available: UInt64, isReadOnly: Bool = false) -> PreflightFinding.Verdict {
            Preflight.spaceFinding(
                FileSystemSpace(
                    totalBytes: size, availableBytes: available, isReadOnly: isReadOnly, usedBytes: size - available)
            )
            .verdict
        }
        #expect(space(100 << 30, 50 << 30) == .ok)
        #expect(space(100 << 30, 9 << 30) == .warning)
        #expect(space(10 << 30, 1 << 20) == .failure)
        #expect(space(100 << 30, 50 << 30, isReadOnly: true) == .failure)
    }

    @Test func `another cluster's data are in the way`() throws {
        let one = try #require(SystemIdentifier("7000000000000000001"))
        let two = try #require(SystemIdentifier("7000000000000000002"))
        #expect(Preflight.systemIdentifierFinding(ours: one, .done(one), scope: "s").verdict == .ok)
        #expect(Preflight.systemIdentifierFinding(ours: nil, .done(one), scope: "s").verdict == .ok)
        #expect(Preflight.systemIdentifierFinding(ours: one, .absent, scope: "s").verdict == .ok)
        #expect(Preflight.systemIdentifierFinding(ours: one, .done(two), scope: "s").verdict == .failure)
        #expect(Preflight.systemIdentifierFinding(ours: nil, .invalid("x"), scope: "s").verdict == .failure)
    }
}
