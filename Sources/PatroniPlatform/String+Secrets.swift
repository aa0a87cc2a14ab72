// The comparison of passwords and tokens.

extension StringProtocol {
    /// Compares the UTF-8 bytes with those of `secret`. The time taken does not depend on how many of them match (API-031).
    package func equalsInConstantTime(_ secret: String) -> Bool {
        let (given, expected) = (Array(utf8), Array(secret.utf8))
        var difference = given.count ^ expected.count
        for index in expected.indices {
            difference |= Int(expected[index] ^ (index < given.count ? given[index] : 0))
        }
        return difference == 0
    }
}
