// What `patronictl top` shows: states of a cluster on screens of several sizes, as text.

import ArgumentParser
import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport
import Testing

@testable import PatroniControl

/// A cluster of three as `top` has seen it, and what may happen to it.
enum TopExample {
    static let noon = WallTime(secondsSince1970: 1_795_262_400)

    static func member(_ name: String, _ role: String, _ more: String = "") -> (String, String) {
        (
            "members/\(name)",
            #"{"conn_url":"postgres://10.0.0.1:5432/postgres","api_url":"http://\#(name):8008/patroni","state":"running","#
                + #""role":"\#(role)","version":"4.1.5","xlog_location":67109184,"timeline":3,"guards":"fencer"\#(more)}"#
        )
    }

    static func facts(
        _ config: String = #"{"ttl":30}"#, leader: String? = "pg1", _ changes: [String: String] = [:]
    ) -> ClusterFacts {
        let streaming = #","replication_state":"streaming""#
        var keys = Dictionary(
            uniqueKeysWithValues: [
                member("pg1", "primary"), member("pg2", "replica", streaming), member("pg3", "replica", streaming),
                ("config", config), ("status", #"{"optime":67109184}"#), ("initialize", "7364973642378237452"),
                (
                    "history",
                    #"[[2,50331808,"no recovery target specified","2026-11-20T10:00:00+00:00","pg1"]]"#
                ),
            ])
        keys["leader"] = leader
        keys.merge(changes) { $1 }
        let cluster = view("batman", keys).cluster
        var facts = ClusterFacts(scope: "batman", cluster: cluster, settings: cluster.settings, observedAt: noon)
        for member in facts.cluster.members {
            facts.responses[member.name] = answer(role: member.name.text == leader ? "primary" : "replica")
        }
        if let leader {
            facts.lease = ObservedLeaderLease(
                holder: MemberName(leader), expiresAt: noon + .seconds(21), ttl: .seconds(30))
        }
        return facts
    }

    static func answer(role: String, _ more: JSONObject = [:]) -> MemberResponse {
        var page: JSONObject = [
            "state": "running", "role": .string(role), "dcs_last_seen": .int(noon.secondsSince1970), "timeline": 3,
            "xlog": [role == "primary" ? "location" : "replayed_location": 67_109_184],
        ]
        if role == "replica" { page["replication_state"] = "streaming" }
        for (key, value) in more.pairs { page[key] = value }
        let writes = role == "primary" ? WriteReport(.written, at: noon, synchronousCommit: "on") : nil
        return MemberResponse(status: .reachable(.object(page)), whyResponse: ["problems": []], writeReport: writes)
    }

    static func text(
        _ facts: ClusterFacts, _ panel: TopScreenState.BottomPanel = .events, width: Int = 80, height: Int? = nil
    )
        -> String
    {
        var model = TopScreenState(facts: facts)
        model.bottomPanel = panel
        let lines = TopScreen(model, now: noon, width: width, height: height).lines.map { line in
            var text = line.text[...]
            while text.last == " " { text.removeLast() }
            return String(text)
        }
        return lines.joined(separator: "\n")
    }
}

@Suite struct TopScreenTests {
    private let facts = TopExample.facts()

    @Test func `a promotion that has skipped timeline IDs is listed once, with its own timeline`() {
        let history = """
            [[1,50,"","2026-11-20T10:00:00+00:00","pg2"],[3,70,"","2026-11-20T11:00:00+00:00","pg1"],
             [5,70,"timeline IDs up to 5 were skipped","2026-11-20T11:00:00+00:00","pg1"]]
            """
        #expect(
            ClusterEvent.all(in: TopExample.facts(leader: "pg1", ["history": history])).map(\.text)
                == ["pg1 became the leader on timeline 6", "pg2 became the leader on timeline 3"])
    }

    @Test func `a healthy cluster`() {
        let clock = LocalTime.timeOfDay(TopExample.noon)
        let change = LocalTime.timestamp(WallTime(secondsSince1970: 1_795_168_800)).prefix(16)
        #expect(
            TopExample.text(facts) == """
                 batman                                                                \(clock)
                 ok Writes OK. Leader: pg1.
                    No action needed. Failover candidates: pg2, pg3.

                 MEMBER  ROLE     STATE      LAG  TL  GUARDS
                 pg1     leader   running         3   fencer
                   lease [#####################---------] 21 s of 30 s left
                 pg2     replica  streaming  0 B  3   fencer
                 pg3     replica  streaming  0 B  3   fencer

                 Recent events
                 \(change)  pg1 became the leader on timeline 3
                """)
        #expect(
            TopExample.text(facts, width: 40, height: 12) == """
                 batman                        \(clock)
                 ok Writes OK. Leader: pg1.
                    No action needed. Failover
                    candidates: pg2, pg3.
                 MEMBER  ROLE     STATE      LAG  TL
                 pg1     leader   running         3
                   lease [####--] 21 s of 30 s left
                 pg2     replica  streaming  0 B  3
                 pg3     replica  streaming  0 B  3


                 s r i p w  ? help  q quit
                """)
    }

    @Test func `advice names its key, and the lease runs down`() {
        var facts = TopExample.facts()
        facts.responses["pg1"] = MemberResponse(status: .unreachable("connection refused"))
        #expect(TopExample.text(facts, width: 160).contains("when the leader lock expires, in 21 s at the latest."))
        let paused = TopExample.facts(#"{"pause":true}"#)
        (facts.cluster, facts.settings) = (paused.cluster, paused.settings)
        #expect(
            TopExample.text(facts, width: 160, height: 40).contains(
                "Fail over manually (press s), or turn off maintenance mode (press p)."))
        #expect(
            TopExample.text(facts, width: 160).contains(
                "(patronictl failover), or turn off maintenance mode (patronictl resume)."))
    }

    @Test func `the acts say what will happen and which command they are`() throws {
        var model = TopScreenState(facts: facts)
        #expect(model.handleKeyPress(.character("s")) == nil)
        #expect(model.handleKeyPress(.down) == nil)
        #expect(
            TopExample.text(facts, model.bottomPanel, width: 100).hasSuffix(
                """
                 Switch over from pg1 to
                   pg2  lag 0 B
                 > pg3  lag 0 B
                   best candidate (automatic)
                 pg1 will restart as a replica, and pg3 will be promoted. Clients will be disconnected, and writes
                 are usually unavailable for a few seconds.
                 patronictl switchover batman --leader pg1 --force --candidate pg3
                 y  confirm    Esc  cancel    up/down  select
                """))
        // Return alone does nothing: it may have been meant for another window.
        #expect(model.handleKeyPress(.enter) == nil)
        guard case .runCommand(let choice) = model.handleKeyPress(.character("y")) else { throw NothingOrdered() }
        #expect(
            choice.patronictlArguments == ["switchover", "batman", "--leader", "pg1", "--force", "--candidate", "pg3"])
        #expect(model.handleKeyPress(.character("r")) == nil && model.bottomPanel != .events)
        #expect(model.handleKeyPress(.character("q")) == .quit)
    }

    private struct NothingOrdered: Error {}

    @Test func `every act is a command that patronictl understands`() throws {
        let paused = TopExample.facts(#"{"pause":true}"#)
        for (facts, letters) in [(facts, "srip"), (paused, "srip"), (TopExample.facts(leader: nil), "s")] {
            for letter in letters {
                let question = try #require(Assessment(facts).prompt(forHotkey: letter), "\(letter)")
                for choice in question.choices {
                    #expect(
                        try Patronictl.parseAsRoot(choice.patronictlArguments) is any ControlCommand,
                        "\(choice.patronictlArguments)")
                }
            }
        }
    }

    @Test func `keys are read as terminals send them`() {
        let sent: [UInt8] = Array("s\u{1B}[A\u{1B}OB\u{1B}[1;5Cq\r".utf8) + [0x1B]
        #expect(
            TopKey.read(sent) == [.character("s"), .up, .down, .character("q"), .enter, .escape])
    }

    @Test func `nothing from outside steers the terminal`() {
        let line = StyledLine("a\u{1B}[2Jb\u{9B}1m\u{202E}c\n", .bad)
        #expect(line.text == "a [2Jb 1m c ")
        #expect(line.ansiText(using: .colours) == "\u{1B}[1;31ma [2Jb 1m c \u{1B}[0m")
        #expect(line.ansiText(using: .none) == line.text)
        #expect(TerminalPalette(["TERM": "xterm", "NO_COLOR": "1"]) == .monochrome && TerminalPalette([:]) == .none)
    }

    @Test(arguments: [(200, 60), (80, 24), (60, 20), (40, 12), (24, 8), (20, 4), (1, 1)])
    func `no line is wider and no facts higher than the screen`(width: Int, height: Int) {
        var question = TopScreenState(facts: facts)
        _ = question.handleKeyPress(.character("s"))
        var ill = TopExample.facts(#"{"ttl":30}"#, leader: nil)
        ill.responses["pg2"] = MemberResponse(status: .unreachable("connection refused"))
        for (facts, panel) in [
            (facts, TopScreenState.BottomPanel.events), (facts, .help), (facts, question.bottomPanel), (ill, .events),
            (facts, .commandOutput((1...99).map { "line \($0)" }, from: 3)),
        ] {
            var model = TopScreenState(facts: facts)
            model.bottomPanel = panel
            let lines = TopScreen(model, now: TopExample.noon, width: width, height: height).lines
            #expect(lines.count <= max(2, height))
            #expect(lines.allSatisfy { $0.text.displayWidth <= max(20, width) })
            // Whether writes work is on every screen.
            if height > 2 { #expect(lines[1].text.contains("Writes"), "\(lines.map(\.text))") }
        }
    }
}
