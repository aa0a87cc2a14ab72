// The syntax of `--to`.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import Testing

@Suite("Restore targets") struct RestoreTargetTests {
    /// Parses `text` at the end of 2026 in Central European Time.
    private func parse(_ text: String, isExclusive: Bool = false, in zone: String = "Europe/Berlin") throws
        -> RestoreTargetInput
    {
        var zones = TimeZoneDatabase.system
        zones.local = try #require(zones.named(zone))
        return try RestoreTargetInput(
            text, isExclusive: isExclusive, now: try #require(WallTime(text: "2026-12-17 12:00Z")), zones: zones)
    }

    @Test(arguments: [
        ("2026-12-17 03:14:00.5-05", "2026-12-17 03:14:00.500000-05:00", false),
        ("2026-12-17 03:14", "2026-12-17 03:14:00+01:00", true),
        ("2026-07-01 03:14", "2026-07-01 03:14:00+02:00", true),
        ("03:14", "2026-12-17 03:14:00+01:00", true), ("16/b374d848", "16/B374D848", false),
        ("latest", "latest", false),
        ("before deploy", "name:before deploy", false), ("name:latest", "name:latest", false),
        ("2026-12-17 03:14:07.123 CET", "2026-12-17 03:14:07.123000+01:00", false),
        ("Thu Dec 17 03:14:07 EST 2026", "2026-12-17 03:14:07-05:00", false),
        ("Sat Dec  5 03:14:07 AM JST 2026\n", "2026-12-05 03:14:07+09:00", false),
        ("2026-10-25 02:30 CEST", "2026-10-25 02:30:00+02:00", false),
        ("2026-07-01 03:14 america/new_york", "2026-07-01 03:14:00-04:00", false),
        ("10 minutes ago", "2026-12-17 12:50:00+01:00", false), ("1h 30min ago", "2026-12-17 11:30:00+01:00", false),
        ("Dec 17 03:14:07", "2026-12-17 03:14:07+01:00", true),
        ("2026-12-17 03:14:07.5 -0500 EST", "2026-12-17 03:14:07.500000-05:00", false),
        ("xid:4294968296", "xid:4294968296", false), ("May 5 2026 release", "name:May 5 2026 release", false),
    ])
    func `a target has one canonical form`(text: String, canonical: String, assumesZone: Bool) throws {
        let input = try parse(text)
        #expect(input.target.text == canonical && RestoreTarget(text: canonical) == input.target)
        #expect(input.assumesZone == assumesZone)
    }

    @Test(arguments: [
        ("2026-10-25 02:30", "\"2026-10-25 02:30:00+02:00\" or \"2026-10-25 02:30:00+01:00\""),
        ("2026-03-29 02:30", "does not exist"), ("2026-12-17 13:01", "in the future"), ("2026-13-01 10:00", "invalid"),
        ("2026-12-17 03:14 IST", "ambiguous"), ("2026-07-01 03:14 CET", "ambiguous"),
        ("2026-12-17 03:14 CEST", "unknown"),
        ("2026-12-17 03:14 Europe/../Paris", "unknown"), ("10 ms ago", "invalid"), ("1 month ago", "invalid"),
        ("xid:2", "invalid"), ("1234", "invalid"), ("Dec 18 03:14", "in the future"), ("0/xyz", "invalid"),
        ("", "invalid"),
        ("name:", "invalid"), (String(repeating: "n", count: 64), "invalid"),
    ])
    func `an unclear target is refused`(text: String, words: String) {
        let error = #expect(throws: RestoreTargetError.self) { try parse(text) }
        #expect(error?.description.contains(words) == true)
    }

    @Test func `an ambiguous abbreviation means this host's zone if that uses it`() throws {
        #expect(try parse("2026-12-17 03:14 CST", in: "America/Chicago").target.text == "2026-12-17 03:14:00-06:00")
    }

    @Test func `an exclusive target omits the commit itself`() throws {
        #expect(try parse("2026-12-17 03:14:07Z", isExclusive: true).target.text == "2026-12-17 03:14:06.999999+00:00")
        #expect(try parse("xid:1000", isExclusive: true).target == .transaction(1000, isIncluded: false))
        #expect(throws: RestoreTargetError.self) { try parse("latest", isExclusive: true) }
    }

    @Test func `a transaction is stored as a restore point, which earlier releases can read`() throws {
        let target = RestoreTarget.transaction(.max, isIncluded: false)
        let stored = try JSON(encoding: target)
        #expect(try stored.decoded(RestoreTarget.self) == target)
        guard case .name? = stored.string.flatMap(RestoreTarget.init(text:)) else {
            throw RestoreTargetError.invalid("\(stored)")
        }
    }
}
