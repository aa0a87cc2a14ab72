// This program's own version, beside the one that tools compare.

import PatroniSupport
import Testing

@Suite struct ProgramVersionTests {
    @Test(arguments: [
        ("634.014787d", "patroni-swift 1.1.0+634, commit 014787d"), ("", "patroni-swift 1.1.0"),
        (".", "patroni-swift 1.1.0"),
    ])
    func `the build says which commit it is, or nothing`(build: String, text: String) {
        let version = ProgramVersion(build: build)
        #expect(version.description == text)
        #expect(ProgramVersion(version.json) == version)
    }

    @Test func `Patroni itself has no such thing`() {
        #expect(ProgramVersion(nil) == nil)
    }
}
