// edit-config's changes and differences, schedules, addresses of stores.
// Facts: CTL-006, CTL-007, CTL-008, CTL-041, CTL-104, CTL-107, CTL-109, CTL-114, CTL-124.

import Glibc
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniClusterModel
@testable import PatroniControl

@Suite struct EditingTests {
    @Test func `a difference looks like diff -u`() {
        let old = (1...20).map { "line \($0)" }
        var new = old
        new[2] = "changed"
        new.insert("more", at: 15)
        new.removeLast()
        #expect(
            UnifiedDiff(old.joined(separator: "\n") + "\n", new.joined(separator: "\n") + "\n").diffLines() == [
                "--- ", "+++ ", "@@ -1,6 +1,6 @@", " line 1", " line 2", "-line 3", "+changed", " line 4", " line 5",
                " line 6", "@@ -13,8 +13,8 @@", " line 13", " line 14", " line 15", "+more", " line 16", " line 17",
                " line 18", " line 19", "-line 20",
            ])
    }

    @Test(arguments: [
        ("a", "b", ["--- ", "+++ ", "@@ -1 +1 @@", "-a", "+b"]),
        ("a\n", "a\nb\n", ["--- ", "+++ ", "@@ -1 +1,2 @@", " a", "+b"]),
        ("a\n", "a\n", []),
        ("a\n\n", "a", []),
        ("", "a", ["--- ", "+++ ", "@@ -1 +1 @@", "-", "+a"]),
        ("a\nb\nc", "x\ny\nc", ["--- ", "+++ ", "@@ -1,3 +1,3 @@", "-a", "-b", "+x", "+y", " c"]),
        ("\u{E9}", "e\u{301}", ["--- ", "+++ ", "@@ -1 +1 @@", "-\u{E9}", "+e\u{301}"]),
    ])
    func `small differences`(old: String, new: String, lines: [String]) {
        #expect(UnifiedDiff(old, new).diffLines() == lines)
    }

    @Test(arguments: [(6, ["@@ -1,8 +1,8 @@"]), (7, ["@@ -1,4 +1,4 @@", "@@ -6,4 +6,4 @@"])])
    func `changes share a hunk if their contexts touch`(distance: Int, headers: [String]) {
        let between = (1...distance).map { "\($0)\n" }.joined()
        #expect(UnifiedDiff("a\n\(between)b", "x\n\(between)y").diffLines().filter { $0.hasPrefix("@") } == headers)
    }

    static let changes: [([String], JSONObject)] = [
        (["ttl=20"], ["ttl": 20, "postgresql": ["parameters": ["a.b": 1]]]),
        (["ttl=null"], ["postgresql": ["parameters": ["a.b": 1]]]),
        (["postgresql.parameters.a.b=null"], ["ttl": 30]),
        (["postgresql.parameters.c.d=on"], ["ttl": 30, "postgresql": ["parameters": ["a.b": 1, "c.d": true]]]),
        (["x.y.z=1", " ttl =a=b"], ["ttl": "a=b", "postgresql": ["parameters": ["a.b": 1]], "x": ["y": ["z": 1]]]),
        (["ttl.x={q: 1}"], ["ttl": ["x": ["q": 1]], "postgresql": ["parameters": ["a.b": 1]]]),
    ]

    @Test(arguments: changes)
    func `pairs set values at a path`(pairs: [String], result: JSONObject) throws {
        let values: JSONObject = ["ttl": 30, "postgresql": ["parameters": ["a.b": 1]]]
        #expect(try ConfigurationEdit.apply(pairs, to: values) == result)
    }

    @Test func `a pair without an equals sign is refused`() {
        #expect(throws: ControlError.failed("Invalid parameter setting ttl")) {
            try ConfigurationEdit.apply(["ttl"], to: [:])
        }
    }

    @Test func `text that is not YAML gets a hint about quotes, and the hint works`() throws {
        let error = #expect(throws: ControlError.self) { try ConfigurationEdit.apply(["name=%m text"], to: [:]) }
        guard case .failed(let message)? = error else { return }
        #expect(message.hasSuffix("as in \"name='%m text'\"."))
        #expect(try ConfigurationEdit.apply(["name='%m text'"], to: [:]) == ["name": "%m text"])
    }

    @Test func `an editor that isn't there is said so`() async {
        await #expect(throws: ControlError.failed("could not run \"/nowhere/vim\": No such file or directory")) {
            try await InteractiveProgram.run("/nowhere/vim", [], [:])
        }
    }

    @Test func `only a member whose version undoes changes is trusted with one`() throws {
        let now = WallTime(secondsSince1970: 2_000_000_000)
        let page: JSONObject = ["at": "2033-05-18T03:33:30+00:00", "recent": []]
        var present = page
        present["last_failure"] = .some(.null)
        #expect(
            AutoRollbackConfigChange.RollbackExecutingMember(
                WhyReport.Response(member: "old", kind: .jsonBody(.object(page))), at: now)
                == nil)
        #expect(
            AutoRollbackConfigChange.RollbackExecutingMember(
                WhyReport.Response(member: "patroni", kind: .endpointNotSupported), at: now) == nil)
        let undoer = try #require(
            AutoRollbackConfigChange.RollbackExecutingMember(
                WhyReport.Response(member: "new", kind: .jsonBody(.object(present))), at: now))
        #expect(undoer.clockAheadOfThisHost == .seconds(10))

        let time = try #require(ConfirmationTimeout(argument: "5m"))
        func promise(isLeader: Bool) throws -> String {
            let trial = AutoRollbackConfigChange(time, by: undoer, rollbackMemberIsLeader: isLeader)
            return trial.rollbackNotice(
                forWritten: try trial.addingRollbackRecord(to: ["ttl": 30], previous: ["ttl": 40], now: now),
                clusterName: nil)
        }
        #expect(
            try promise(isLeader: true).hasPrefix(
                "The change will be rolled back at \(LocalTime.timestamp(now + .seconds(300))). To keep it")
        )
        // A replica waits for two turns and five seconds.
        let late = try promise(isLeader: false)
        #expect(
            late.hasPrefix(
                "The change will be rolled back at \(LocalTime.timestamp(now + .seconds(325))) by member new, because"),
            "\(late)")
    }

    /// `date` prints the zone's name, which means something only here.
    @Test func `a schedule may be what date prints here`() throws {
        let now = WallTime(secondsSince1970: 1_999_999_980)
        var seconds = time_t(now.secondsSince1970)
        var parts = tm()
        localtime_r(&seconds, &parts)
        var text = [CChar](repeating: 0, count: 100)
        strftime(&text, text.count, "%a %b %e %H:%M:%S %Z %Y", &parts)
        let typed = String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        #expect(try LocalTime.parseSchedule(typed, now: WallTime(secondsSince1970: 0))?.time == now, "\(typed)")
        #expect(throws: ControlError.self) {
            try LocalTime.parseSchedule("2033-05-18 10:00 XYZ", now: WallTime(secondsSince1970: 0))
        }
    }

    @Test(arguments: [
        ("2030-01-01T10:00:00+03:00", "2030-01-01T10:00:00+03:00"),
        ("2030-01-01 10:00:00.123456+00:00", "2030-01-01T10:00:00.123456+00:00"),
        ("2030-01-01T10:00-0530", "2030-01-01T10:00:00-05:30"),
    ])
    func `a schedule keeps the zone it was typed in`(text: String, iso: String) throws {
        #expect(try LocalTime.parseSchedule(text, now: WallTime(secondsSince1970: 0))?.iso8601Text == iso)
    }

    @Test(arguments: [nil, "", "now"])
    func `now is no schedule`(text: String?) throws {
        #expect(try LocalTime.parseSchedule(text, now: WallTime(secondsSince1970: 0)) == nil)
    }

    @Test func `rubbish is no schedule either`() {
        #expect(throws: ControlError.self) {
            try LocalTime.parseSchedule("rubbish", now: WallTime(secondsSince1970: 0))
        }
    }

    static let addresses: [(String, JSONObject)] = [
        ("etcd3://192.0.2.7:12379/shop", ["etcd3": ["host": "192.0.2.7:12379"], "namespace": "/shop"]),
        ("etcd://:4711", ["etcd": ["host": "localhost:4711"]]),
        ("", ["etcd": ["host": "localhost:2379"]]),
        ("here:8500/", ["consul": ["host": "here:8500"]]),
        ("zookeeper://z", ["zookeeper": ["hosts": ["z:2181"]]]),
        ("exhibitor://e", ["exhibitor": ["hosts": ["e"], "port": 8181]]),
    ]

    @Test(arguments: addresses)
    func `a store can be named by its address`(url: String, tree: JSONObject) throws {
        #expect(try DCSURLOption.apply(url, to: ["etcd3": ["host": "x"], "embedded": ["path": "y"]]) == tree)
    }

    @Test func `an unknown scheme is refused`() {
        #expect(throws: ControlError.failed("Unknown dcs scheme: foo")) { try DCSURLOption.apply("foo://x", to: [:]) }
    }

    @Test(arguments: [("9.6.24", true), ("10.1", true), ("15", false), ("9.6", false), ("a.b.c", false), ("", false)])
    func `versions are checked as Patroni checks them`(text: String, isGood: Bool) {
        #expect((RestartCommand.validationError(forVersion: text) == nil) == isGood)
    }
}
