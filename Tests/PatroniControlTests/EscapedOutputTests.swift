// Text from outside stays text in tables and connection strings.

import Testing

@testable import PatroniControl
@testable import PatroniPostgres

@Suite struct EscapedOutputTests {
    @Test func `a table cell cannot control the terminal`() {
        let table = TextTable(columns: [("A", .left)], rows: [["a\u{1B}[2J\r\nb"]])
        #expect(table.text() == "+--------+\n| A      |\n+--------+\n| a [2J  |\n| b      |\n+--------+")
    }

    @Test func `a report keeps its lines and loses other control characters`() {
        #expect("a\u{1B}[2J\r\n\tb\u{202E}".withoutControlCharactersKeepingLines == "a [2J \n\tb ")
    }

    @Test func `a quote before a combining mark is escaped in a connection string`() {
        #expect(ConnectionString(["user": "a'\u{301} host=x"]).text == "user=a\\'\u{301}\\ host=x")
    }
}
