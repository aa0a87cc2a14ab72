// Addresses as people write them, in every form that Patroni takes.
// Facts: CFG-043.

import Testing

@testable import PatroniConfiguration

@Suite struct AddressTests {
    @Test(arguments: [
        ("127.0.0.1", "127.0.0.1", 5432), ("127.0.0.1:5400", "127.0.0.1", 5400), ("*:1", "*", 1), (":1", "", 1),
        // Blanks stay, as Patroni writes them.
        ("127.0.0.1, localhost:1", "127.0.0.1, localhost", 1), ("127.0.0.1, localhost", "127.0.0.1, localhost", 5432),
        ("[::1]:1", "::1", 1), ("[::1]", "::1", 5432), ("::1", "::1", 5432), ("2001:db8::5", "2001:db8::5", 5432),
        ("2001:db8::1:5433", "2001:db8::1", 5433), ("0:0:0:0:0:0:0:1:5433", "0:0:0:0:0:0:0:1", 5433),
        ("2001:db8::1:25", "2001:db8::1:25", 5432), ("fe80:0:0:0:0:0:0:1", "fe80:0:0:0:0:0:0:1", 5432),
        (
            "127.0.0.1,www.example.com,[fe80:0:0:0:213:72ff:fe3c:21bf], 0:0:0:0:0:0:0:0:5400",
            "127.0.0.1,www.example.com,fe80:0:0:0:213:72ff:fe3c:21bf,0:0:0:0:0:0:0:0", 5400
        ),
        ("127.0.0.1, 2001:db8::11, [2001:db8::1:2]:5678", "127.0.0.1,2001:db8::11,2001:db8::1:2", 5678),
    ]) func `hosts and port`(_ text: String, _ host: String, _ port: Int) throws {
        let found = try #require(HostPortParser.split(text, defaultPort: 5432))
        #expect(found.host == host && found.port == port)
        #expect(!HostPortParser.containsInvalidHost(found.host))
    }

    @Test(arguments: ["a:x", "a:0", "a:65536", "[::1]:x"]) func `no port`(_ text: String) {
        #expect(HostPortParser.split(text, defaultPort: 5432) == nil)
    }

    @Test func `a blank within a name is no list`() {
        #expect(
            HostPortParser.containsInvalidHost("a b") && HostPortParser.containsInvalidHost("a, b c")
                && !HostPortParser.containsInvalidHost("a , b"))
    }
}
