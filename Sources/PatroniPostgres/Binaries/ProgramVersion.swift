// Determines the PostgreSQL version of the installed binaries.

import PatroniPlatform
import PatroniSupport

extension PostgresBinaries {
    /// Returns the major version from `postgres --version`, or nil if the binary cannot be run.
    package func majorVersion(by deadline: Moment) async -> Int? {
        guard let result = try? await run(.postgres, ["--version"], english: true, by: deadline),
            let word = result.output.split(separator: " ").first(where: { $0.first?.isNumber == true })
        else { return nil }
        return Int(word.prefix { $0.isNumber })
    }
}
