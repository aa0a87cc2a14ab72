// Describes a transaction that blocks other work.

import PatroniClusterModel
import PatroniSupport

/// What an operator has to know before ending a transaction.
struct TransactionOrigin: CustomStringConvertible {
    static let preparedTransactionAdvice = "Find it in pg_prepared_xacts, and commit it or roll it back."

    let user: String?
    let seconds: Int64?

    var description: String {
        let age = seconds.map { "transaction age \(Duration.seconds($0).roundedDescription)" }
        let parts = [user.map { "user \"\($0.escapedForDisplay)\"" }, age].compactMap(\.self)
        return "(\(parts.joined(separator: ", ")))"
    }
}
