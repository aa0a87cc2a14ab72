// How long before its end a certificate is called to mind.

import PatroniSupport
import Testing

@testable import PatroniHTTP

@Suite("A certificate's life") struct CertificateLifeTests {
    private static let now = WallTime(secondsSince1970: 2_000_000_000)

    /// Good for so many days in all, of which so many are left.
    private func problem(days: Double, left: Double) -> String? {
        let end = Self.now + .seconds(left * 86400)
        return CertificateValidity(start: end + .seconds(-days * 86400), end: end).validityWarning(at: Self.now)
    }

    @Test func `two weeks before the end, or in the last fifth of a short life`() {
        #expect(problem(days: 365, left: 15) == nil)
        #expect(problem(days: 365, left: 13)?.hasPrefix("expires on 2033-05-31") == true)
        #expect(problem(days: 30, left: 7) == nil)
        #expect(problem(days: 30, left: 5) != nil)
        #expect(problem(days: 1, left: 0.5) == nil)
        #expect(problem(days: 1, left: 0.1) != nil)
    }

    @Test func `over, and not yet begun`() {
        #expect(problem(days: 30, left: -1) == "expired on 2033-05-17T03:33:20+00:00")
        #expect(problem(days: 30, left: 31)?.hasPrefix("is not valid until 2033-05-19") == true)
    }
}
