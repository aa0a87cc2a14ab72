// Times that people type, beside what Patroni's parser (python-dateutil) makes of the same texts.

import PatroniSupport
import Testing

@Suite("Typed times") struct TimeTextTests {
    /// 2026-12-17.
    private static let today = WallTime(secondsSince1970: 1797498000).calendarParts()

    /// As Python writes it: without a zone when there was none.
    private static func read(_ text: String) -> String? {
        ParsedDateTime(text, today: today).map { found in
            let text = WallTime(found.parts).iso8601(offset: found.parts.utcOffsetSeconds)
            return found.hasZone ? text : String(text.dropLast(6))
        }
    }

    /// What dateutil 2.9 says to each, with 2026-12-17 for today, in Berlin.
    static let same: [(wanted: String, texts: [String])] = [
        (
            "2033-05-18T00:00:00",
            [
                "2033-05-18", "20330518", "18 May 2033", "18 may 2033", "18 MAY 2033", "18th May 2033",
                "18th of May 2033", "May 18 2033", "May 18, 2033", "May 18th, 2033", "18-May-2033", "18.May.2033",
                "May-18-2033", "2033 May 18", "2033-May-18", "Wed, 18 May 2033", "Wednesday, 18 May 2033",
                "05/18/2033", "5/18/2033", "18/05/2033", "2033/05/18", "2033/5/18", "18.05.2033", "18.5.2033",
                "2033.05.18", "18-05-2033", "2033-5-18",
            ]
        ),
        (
            "2033-05-18T10:00:00",
            [
                "2033-05-18T10:00", "2033-05-18 10:00", "2033-05-18  10:00", " 2033-05-18 10:00 ", "2033-05-18t10:00",
                "20330518T1000", "20330518T10", "20330518 1000", "203305181000", "2033-05-18 10", "2033-05-18 1000",
                "18 May 2033 10:00", "18 May 2033, 10:00", "18 May 2033 at 10:00", "18 May 2033 10am",
                "10:00 18 May 2033", "May 18, 2033 10:00 AM", "18-May-2033 10:00", "Wed May 18 10:00:00 2033",
                "05/18/2033 10:00", "18.05.2033 10:00", "2033/05/18 10:00",
            ]
        ),
        (
            "2033-05-18T10:00:00+00:00",
            [
                "2033-05-18 10:00 UTC", "2033-05-18 10:00 GMT", "2033-05-18 10:00UTC", "2033-05-18T10:00Z",
                "2033-05-18T10:00z", "18 May 2033 10:00 UTC", "Wed, 18 May 2033 10:00:00 +0000",
                "Wed, 18 May 2033 10:00:00 GMT", "Wed, 18 May 2033 10:00:00 +0000 (UTC)",
                "Wed May 18 10:00:00 UTC 2033", "Wed May 18 10:00:00 AM UTC 2033", "Wed 18 May 2033 10:00:00 AM UTC",
                "2033-05-18T10:00:00.000Z", "20330518T100000Z",
            ]
        ),
        (
            "2033-05-18T10:00:00-05:00",
            [
                "2033-05-18T10:00-0500", "2033-05-18T10:00 -0500", "2033-05-18T10:00-05:00", "2033-05-18 10:00 -05",
                "Wed, 18 May 2033 10:00:00 -0500", "20330518T100000-0500",
            ]
        ),
        ("2033-05-18T10:00:30.500000", ["2033-05-18T10:00:30.5", "2033-05-18T10:00:30,5", "20330518T100030.5"]),
        ("2033-05-18T10:00:30.123456", ["2033-05-18T10:00:30.123456789"]),
        ("2033-05-18T22:30:00", ["18 May 2033 10:30 pm", "18 May 2033 10:30pm"]),
        ("2033-05-18T00:30:00", ["18 May 2033 12:30 am"]), ("2033-05-18T12:30:00", ["18 May 2033 12:30 PM"]),
        ("2033-09-18T00:00:00", ["18 Sept 2033", "18 September 2033", "18 Sep. 2033"]),
        ("2033-05-05T00:00:00", ["05/05/2033"]), ("2032-02-29T00:00:00", ["2032-02-29"]),
        ("2026-12-17T10:00:00", ["10:00"]), ("2026-12-17T22:30:00", ["10:30 pm"]),
        ("2026-12-17T10:00:00+02:00", ["10:00+02:00"]), ("2026-12-17T10:00:00+00:00", ["10:00 UTC"]),
    ]

    @Test(arguments: same)
    func `read as Patroni reads it`(wanted: String, texts: [String]) {
        for text in texts { #expect(Self.read(text) == wanted, "\(text)") }
    }

    /// Dateutil guesses: the parts that are missing are today's, the month comes first, an unknown zone is the one here.
    @Test(arguments: [
        "10", "2033", "2033-05", "05-18", "May", "May 2033", "18 May", "Wed", "Wednesday 10:00",  // not a whole date
        "05/06/2033", "05.06.2033", "05-06-2033", "18 May 33",  // which of them is which?
        "2033-05-18 10:00 EST", "2033-05-18 10:00 UTC+3",  // a foreign zone, a sign that is turned
        "Mon, 18 May 2033 10:00",  // a Wednesday
        "2033-05-18 10:00 11:00", "2033-05-18-10:00", "2033-05-18 13:00 pm", "2033-05-18T10:00+2",
    ])
    func `refused, where Patroni guesses`(_ text: String) { #expect(Self.read(text) == nil) }

    @Test(arguments: [
        "", " ", "now", "foo", "tomorrow", "in 5 minutes", "2033-05-18 UTC", "2033-05-18+02:00", "2033/13/05",
        "2033-05-18 24:00", "2033-05-18 10:60", "2033-05-18 10:00:60", "2033-02-29", "2033-13-01", "2033-00-01",
        "2033-05-32", "31 June 2033", "2033-138", "2033138", "2033-W20-3", "1999999999", "@1999999999",
        "2033-05-18T10:00:30+02:00:00", "2033-05-18T10:00+24:00", "2033-05-18T10:00+200", "2033-05-18_10:00",
        "2033-05-18 10.30", "2033-05-18 10:00 2034", "2033-05-18 10:00 foo", "18 Mai 2033", "2033-05-18T10:00−05:00",
        "2033-05-18T10:00:00 +0000 (UTC", "99999999999999999999999999", "2033-05-18T10:00:00.Z", "2033-05-18T",
    ])
    func `refused by both`(_ text: String) { #expect(Self.read(text) == nil) }

    @Test func `where there is no today, a time of day is no time`() {
        #expect(ParsedDateTime("10:00 UTC") == nil)
    }
}
