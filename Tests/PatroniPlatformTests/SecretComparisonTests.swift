// The constant-time comparison accepts the same bytes and nothing else.

import PatroniPlatform
import Testing

@Suite struct SecretComparisonTests {
    @Test(arguments: ["", "token", "p\u{E4}ss"]) func `a secret equals itself`(secret: String) {
        #expect(secret.equalsInConstantTime(secret))
    }

    @Test(arguments: ["", "caf", "caf\u{E9}\u{0}", "caf\u{E9}s", "Caf\u{E9}", "cafe\u{301}"])
    func `prefixes, extensions and other Unicode forms are rejected`(given: String) {
        #expect(!given.equalsInConstantTime("caf\u{E9}"))
    }
}
