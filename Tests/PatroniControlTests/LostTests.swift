// What `patronictl lost` makes of the members' answers.

import PatroniClusterModel
import PatroniSupport
import PatroniWALRecovery
import Testing

@testable import PatroniControl

@Suite("lost") struct LostTests {
    private func tail(_ member: MemberName, _ timeline: UInt32, _ fork: UInt64, _ loss: LossSummary?) -> DivergedWAL {
        let at = WallTime(secondsSince1970: 1_795_262_400 + Int64(timeline))
        var tail = DivergedWAL(member: member, discardedAt: at, commonTimeline: Timeline(timeline), forkLSN: LSN(fork))
        tail.endLSN = LSN(fork + 4096)
        (tail.lossSummary, tail.isReadToEnd) = (loss, loss != nil)
        return tail
    }

    private var loss: LossSummary {
        var loss = LossSummary()
        (loss.transactionCount, loss.catalogChangeCount) = (3, 1)
        var orders = LostRows(database: "app", table: "public.orders")
        (orders.inserted, orders.updated) = (4, 1)
        var old = LostRows(database: "app", table: "public.old")
        old.tableEvent = .dropped
        loss.tables = [old, orders]
        return loss
    }

    private func row(_ timeline: UInt32, _ position: UInt64) -> TimelineHistory.Row {
        TimelineHistory.Row(timeline: Timeline(timeline), switchpoint: LSN(position), reason: "no recovery target")
    }

    @Test func `rows are named by table, and where nothing was lost it says so`() {
        var report = LostTransactionReport(history: [row(1, 0x500_0148), row(2, 0x600_0000)])
        report.add(.divergedWAL([tail("pg2", 2, 0x600_0000, LossSummary())]))
        report.add(.divergedWAL([tail("pg1", 1, 0x500_0148, loss)]))
        report.add(.error("pg3 can't be asked: connection refused"))
        let text = report.text(.pretty) { _ in 0 }
        for part in [
            "| pg1    | 2026-11-21 12:00:01+00:00 |  1 | 0/5000148 | 0/5001148 |            3 |    5 |",
            "app: public.old, dropped", "app: public.orders +4 ~1", "system catalog changes: 1",
            "none found on this member",
            "\npg3 can't be asked: connection refused\n",
        ] { #expect(text.contains(part), "\(part)\n\(text)") }
        #expect(!text.contains("Could not determine whether transactions were lost"))
        #expect((try? JSON.parse(report.text(.json) { _ in 0 }))?.array?.first?["lost"]?["rows"] == 5)
        #expect(report.text(.tsv) { _ in 0 }.hasPrefix("Member\tWhen\tTL\tFrom\tTo\tTransactions\tRows\t"))
    }

    @Test func `transactions that two members had are marked as duplicates`() {
        var report = LostTransactionReport(history: [row(1, 0x500_0148)])
        report.add(.divergedWAL([tail("pg1", 1, 0x500_0148, loss), tail("pg3", 1, 0x500_0148, loss)]))
        let text = report.text(.pretty) { _ in 0 }
        #expect(text.contains("The transactions of pg3 on timeline 1 are also counted for pg1."))
        #expect(!text.contains("The transactions of pg1"))
        #expect(ReplayScript().duplicateNote(listedFor: "pg1").hasPrefix("-- these transactions are already listed"))
    }

    @Test func `a failover that is not in the history yet is a gap`() {
        func gaps(_ role: MemberRole?, timeline: UInt32, _ history: [TimelineHistory.Row] = []) -> Int {
            var leader = Member(name: "pg2")
            (leader.role, leader.timeline) = (role, Timeline(timeline))
            var report = LostTransactionReport(history: history)
            report.checkForOngoingFailover(leader: role == nil ? nil : leader)
            return report.errors.count
        }
        #expect(gaps(nil, timeline: 1) == 1)
        #expect(gaps(.replica, timeline: 1) == 1)
        #expect(gaps(.primary, timeline: 2) == 1)
        #expect(gaps(.primary, timeline: 1) == 0)
        #expect(gaps(.standbyLeader, timeline: 2, [row(1, 0x500_0148)]) == 0)
    }

    @Test func `it says what is not known`() {
        var report = LostTransactionReport(history: [row(1, 0x500_0148)])
        report.add(.divergedWAL([]))
        let text = report.text(.pretty) { _ in 0 }
        #expect(
            text.hasPrefix("Could not determine whether transactions were lost when timeline 1 ended (LSN 0/5000148)"))

        var calm = LostTransactionReport(history: [])
        calm.add(.divergedWAL([]))
        #expect(calm.text(.pretty) { _ in 0 } == "Nothing was lost: the leader has never changed.\n")

        var unknown = tail("pg1", 1, 0x500_0148, nil)
        unknown.problems = ["its WAL is gone"]
        report.add(.divergedWAL([unknown]))
        let told = report.text(.pretty) { _ in 0 }
        #expect(told.contains("unknown") && told.contains("pg1, 0/5000148: its WAL is gone"))
    }

    @Test func `nothing was lost only if every old primary has read its WAL to the end`() {
        var history = [row(1, 0x500_0148), row(2, 0x600_0000)]
        (history[0].newLeader, history[0].time) = ("pg2", "2026-11-21T12:00:00+00:00")
        let (first, second) = (tail("pg1", 1, 0x500_0148, LossSummary()), tail("pg2", 2, 0x600_0000, LossSummary()))
        func gaps(_ answers: LostTransactionReport.Response...) -> Int {
            var report = LostTransactionReport(history: history)
            for answer in answers { report.add(answer) }
            #expect(
                report.text(.pretty) { _ in 0 }.contains("nothing was lost") == report.incompletenessReasons.isEmpty)
            return report.incompletenessReasons.count
        }
        #expect(gaps(.divergedWAL([first, second])) == 0)
        #expect(gaps(.divergedWAL([first, second]), .error("pg3 can't be asked")) == 1)
        #expect(gaps(.divergedWAL([second])) == 1)
        #expect(gaps(.divergedWAL([first, tail("pg3", 2, 0x600_0000, LossSummary())])) == 1)
        var (replica, unverified) = (first, first)
        (replica.isFromBaseBackup, unverified.isReadToEnd) = (true, nil)
        #expect(gaps(.divergedWAL([replica, second])) == 1)
        #expect(gaps(.divergedWAL([unverified, second])) == 1)
    }

    @Test func `an interrupted transaction is rolled back and is not exact`() throws {
        let lost = tail("pg1", 1, 0x500_0148, loss)
        let sent: [LostTransactionStreamEvent] = [
            .begin(LostTransaction(transactionID: 7, committedAt: lost.discardedAt)),
            .statement("INSERT INTO t VALUES (1);"),
        ]
        var parser = LostTransactionStreamParser()
        let events = parser.parse(Array((sent.map { $0.line + "\n" }.joined() + "DELETE FROM t").utf8))
        #expect(events == sent)
        func output(_ renderer: any LostTransactionRenderer) -> String {
            var renderer = renderer
            let body = renderer.begin(lost) + events.map { renderer.render($0) }.joined()
            return body + renderer.endDivergedWAL() + renderer.finish(gaps: ["interrupted"])
        }
        let script = output(ReplayScript())
        #expect(script.contains("\nROLLBACK;\n") && !script.contains("COMMIT;") && script.contains("-- INCOMPLETE"))
        let changes = try #require(
            try JSON.parse(output(LostTransactionJSONRenderer())).array?.first.flatMap { LostChanges(json: $0) })
        #expect(changes.transactions.map(\.isDecodedExactly) == [false])
    }

    @Test func `the statements of an earlier version are comments`() throws {
        let json: JSON = [
            "transaction": 7, "committed": "2026-11-21T12:00:00+00:00",
            "statements": [["database": "a\r\nb", "sql": "-- UPDATE t SET v = 'x\r\nDROP TABLE t;\t\n\\! id'"]],
        ]
        let transaction = try #require(LostTransaction(json: json))
        var script = ReplayScript()
        let events =
            [.begin(transaction)] + transaction.statements.map(LostTransactionStreamEvent.statement) + [.commit]
        let lines = events.map { script.render($0) }.joined().utf8.split { $0 == 0x0A || $0 == 0x0D }
        #expect(lines.count > 2 && lines.allSatisfy { $0.starts(with: "-- ".utf8) })
    }

    @Test func `a record is the same after it was written and read`() {
        var known = tail("pg1", 1, 0x500_0148, loss)
        known.timelines = [Timeline(2), Timeline(1)]
        known.systemIdentifier = SystemIdentifier("7722959083555781244")
        (known.postgresMajorVersion, known.preservedWALDirectory, known.preservedStartLSN) = (
            17, "/data.lost/x", LSN(0x500_0000)
        )
        #expect(DivergedWAL(json: .object(known.json)) == known)
        #expect(
            known.summary
                == "pg1 had 3 transactions with 5 rows, 1 system catalog change that did not reach the new primary")
    }
}
