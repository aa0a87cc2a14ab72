// The headline in sixty situations. `make docs` writes them to docs/dev/status-messages.md for review.

import Glibc
import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport
import Testing

@Suite("Headline") struct HeadlineTests {
    @Test func `docs/dev/status-messages.md says what the program says`() throws {
        let path = "\(#filePath)".components(before: "/Tests/") + "/docs/dev/status-messages.md"
        if getenv("UPDATE_DOCS") != nil { try Self.write(Self.page, to: path) }
        let stored = Self.read(path)
        let (shown, meant) = (stored.split(separator: "\n"), Self.page.split(separator: "\n"))
        for (line, wanted) in zip(shown, meant) where line != wanted {
            Issue.record("docs/dev/status-messages.md: \(line)\nthe program says: \(wanted)")
        }
        #expect(shown.count == meant.count, "make docs writes the page anew")
    }

    @Test func `writes are said to work only after one got through`() {
        let scenes = Scene.all.flatMap(\.scenes).filter {
            Assessment($0.facts).headline.message.contains("Writes OK")
        }
        #expect(!scenes.isEmpty)
        for scene in scenes {
            #expect(scene.facts.responses.values.contains { $0.writeReport?.outcome == .written }, "\(scene.name)")
        }
    }

    @Test func `waiting is the advice only while a member can take over`() {
        let scenes = Scene.all.flatMap(\.scenes).filter { scene in
            let advice = Assessment(scene.facts).headline.advice
            return advice.hasPrefix("Wait") && advice.contains("will be promoted")
        }
        #expect(!scenes.isEmpty)
        for scene in scenes {
            #expect(Assessment(scene.facts).members.contains { !$0.isLeader && !$0.isUnreachable }, "\(scene.name)")
        }
    }

    @Test(arguments: [MemberState.startFailed, .starting, .stopped])
    func `a failed rewind is reported instead of the failed starts that follow it`(_ state: MemberState) {
        var facts = Scene.healthy
        facts.state("pg3", state)
        facts.fail("pg3", "restarting after failure", "requested timeline 2 is not a child of this server's history")
        facts.why(
            "pg3", "trouble", .string(Reason.needsReinit("pg_rewind: could not read WAL record").logLine(for: "pg3")))
        #expect(Assessment(facts).problems.first?.code == .needsReinit)
    }

    @Test func `an unreadable plan leaves no failover candidate`() {
        var facts = Scene.healthy
        facts.cluster.planVersions = OperationPlans.Versions(restore: KeyVersion(5))
        let assessment = Assessment(facts)
        #expect(assessment.failoverCandidates.isEmpty)
        #expect(assessment.headline.level == .warning && assessment.headline.advice.contains(#""restore""#))
    }

    @Test func `a primary without its agent is also reported after maintenance mode has ended`() {
        var paused = Scene.healthy
        paused.cluster.leader = nil
        paused.silence("pg1")
        var resumed = paused
        paused.settings.isPaused = true
        resumed.obstacles([("pg1", "unreachable", "is not responding"), ("pg2", "primary_elsewhere", "is waiting")])
        #expect(Assessment(resumed).headline == Assessment(paused).headline)
    }

    @Test func `a write report survives its way through JSON`() throws {
        for outcome: WriteReport.Outcome in [
            .written, .unconfirmedByStandbys, .readOnly("x"), .connectionRefused("y"), .loginRefused("z"),
            .timedOut(""),
        ] {
            let report = WriteReport(
                outcome, at: Scene.noon, synchronousStandbyNames: "ANY 1 (pg2)", synchronousCommit: "on")
            #expect(WriteReport(json: .object(report.json)) == report)
        }
        #expect(WriteReport(json: ["state": "running", "role": "primary"]) == nil, "Patroni's answer to unknown paths")
    }

    // MARK: the page

    private static var page: String {
        var text = """
            # Status messages

            `patronictl top`, `patronictl why` and the dashboard begin with a status message and a recommended action.
            This page lists them by situation. The example cluster `shop` has the leader `pg1` and the replicas `pg2`
            and `pg3`.

            `make docs` generates this page from the program, and a test checks that it is up to date.

            """
        for (title, scenes) in Scene.all {
            text += "\n## \(title)\n\n| Situation | Level | Status message | Recommended action |\n|---|---|---|---|\n"
            for scene in scenes {
                let headline = Assessment(scene.facts).headline
                let todo = headline.advice + (headline.adviceNeedsLeaseCountdown ? ", in 21 s at the latest." : "")
                let cells = [
                    scene.name, headline.level.rawValue, headline.message,
                    ([todo] + headline.details).joined(separator: "<br>· "),
                ]
                text += "| " + cells.joined(separator: " | ") + " |\n"
            }
        }
        return text
    }

    static func read(_ path: String) -> String {
        guard let file = fopen(path, "r") else { return "" }
        defer { fclose(file) }
        var (bytes, buffer) = ([UInt8](), [UInt8](repeating: 0, count: 65536))
        while case let count = fread(&buffer, 1, buffer.count, file), count > 0 { bytes += buffer[..<count] }
        return String(decoding: bytes, as: UTF8.self)
    }

    private struct CantWrite: Error { var path: String }

    static func write(_ text: String, to path: String) throws {
        guard let file = fopen(path, "w") else { throw CantWrite(path: path) }
        defer { fclose(file) }
        fputs(text, file)
    }
}

extension String {
    func components(before part: String) -> String {
        firstRange(of: part).map { String(self[..<$0.lowerBound]) } ?? self
    }
}
