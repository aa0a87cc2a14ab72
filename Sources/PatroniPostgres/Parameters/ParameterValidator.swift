// Queries the `postgres` binary about the values that the built-in rules reject.

import PatroniPlatform
import PatroniSupport

/// The rules cannot cover later minor releases, custom builds, or the aliases that `pg_settings` does not list.
@PostgresActor
final class ParameterValidator {
    private struct Assignment: Hashable {
        let name: String
        let value: String
    }

    private var verdicts: [Assignment: Bool] = [:]

    /// Returns the parameters that the binary accepts, although the rules would omit or change them.
    func exceptions(in parameters: Parameters, version: Int, _ binaries: PostgresBinaries, by deadline: Moment) async
        -> Parameters
    {
        var accepted = Parameters()
        for (name, value) in parameters.sorted where Self.isRejectedByRules(name, value, version: version) {
            let assignment = Assignment(name: name, value: value)
            if verdicts[assignment] == nil {
                let arguments = ["-C", "port", "-D", "/", "--config-file=/dev/null", "-c", "\(name)=\(value)"]
                let result = try? await binaries.run(.postgres, arguments, by: deadline)
                verdicts[assignment] = result?.isSuccess
            }
            if verdicts[assignment] == true { accepted[name] = value }
        }
        return accepted
    }

    func isAcceptedByServer(_ name: String, _ value: String) -> Bool {
        verdicts[Assignment(name: name, value: value)] == true
    }

    /// Call this method if another binary might have been installed.
    func reset() { verdicts = [:] }

    /// The command line would accept other spellings of a name than postgresql.conf does.
    private static func isRejectedByRules(_ name: String, _ value: String, version: Int) -> Bool {
        !ParameterRules.isRecoverySetting(name)
            && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") }
            && ParameterRules.check(name, value, version: version) { _ in false }.warning != nil
    }
}
