// Text from outside stays text in pages and headers.

import PatroniSupport
import Testing

@testable import PatroniHTTP

@Suite struct EscapedResponseTests {
    @Test func `markup next to a joining scalar is escaped`() {
        let body = ServerResponse.errorPage(400, message: "\u{600}<script>\u{301}").body
        #expect(body.contains("\u{600}&lt;script&gt;\u{301}".utf8))
    }

    @Test func `a line break in a header name or value adds no header`() {
        let writer = ResponseWriter(serverToken: "s", extraHeaders: [("A\r\nB", "c\r\nD: e")])
        let bytes = writer.bytes(.text(200, ""), isHTTP11: true, closes: false, date: WallTime(microseconds: 0))
        #expect(bytes.contains("\r\nA  B: c  D: e\r\n".utf8))
    }
}
