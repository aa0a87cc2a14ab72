// Which PostgreSQL the installed programs belong to.

import PatroniPlatform
import PatroniSupport

extension PostgresPrograms {
    /// The major version that `postgres --version` tells; nil when it can't be run.
    package func majorVersion(by deadline: Moment) async -> Int? {
        guard let result = try? await run(.postgres, ["--version"], english: true, by: deadline),
            let word = result.output.split(separator: " ").first(where: { $0.first?.isNumber == true })
        else { return nil }
        return Int(word.prefix { $0.isNumber })
    }
}
