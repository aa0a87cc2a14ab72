// The session parameters that the agent's statements require, regardless of the server, database and role settings.

import PatroniSupport

/// The PostgreSQL parameters that the agent sets in each of its sessions. They are applied with `SET` after connecting,
/// because the valid names depend on the server version. Using `SET` also lets the agent read the server's configured
/// values with `SET LOCAL … TO DEFAULT`.
package struct SessionParameters: Sendable {
    /// Ordinary roles can create objects on the default `search_path`, and a database's owner can set both parameters.
    /// Unless they are fixed, a superuser's statement can call such a role's functions. They are never reset.
    private static let securityValues = [(name: "role", value: "none"), (name: "search_path", value: "pg_catalog")]

    /// Sets only `role` and `search_path`, for a session that `SQLConnection.open` does not create.
    package static var securitySQL: String { statements("SET", securityValues) }
    /// Like ``securitySQL``, but for one transaction, because a connection pooler might share the session.
    package static var transactionSecuritySQL: String { statements("SET LOCAL", securityValues) }

    private var values: [(name: String, value: String)] = [
        // A replica rejects every query at the serializable isolation level.
        ("default_transaction_isolation", "read committed"),
        ("default_transaction_read_only", "off"),
        // Disable server-side timeouts, because every statement has a client-side deadline and connections stay open
        // between HA cycles.
        ("idle_in_transaction_session_timeout", "0"), ("exit_on_error", "off"), ("jit", "off"),
        // Fix the output formats, because the agent parses results as text.
        ("DateStyle", "ISO"), ("IntervalStyle", "postgres"), ("bytea_output", "hex"), ("extra_float_digits", "1"),
        ("standard_conforming_strings", "on"),
    ]

    /// - Parameters:
    ///   - version: The server's `server_version_num`.
    ///   - encoding: The server's encoding, so that text is not converted.
    ///   - pgOptionsValue: The connection's `options`. A `statement_timeout` or `lock_timeout` in them is kept.
    package init(version: Int, encoding: String? = nil, pgOptionsValue: String? = nil) {
        for name in ["statement_timeout", "lock_timeout"] where pgOptionsValue?.contains(name) != true {
            values.append((name, "0"))
        }
        if let encoding { values.append(("client_encoding", encoding)) }
        if version >= 140_000 { values.append(("idle_session_timeout", "0")) }
        if version >= 170_000 { values.append(("transaction_timeout", "0")) }
    }

    /// The `SET` statements. They take no snapshot, so a replica accepts them at any isolation level.
    var setStatementsSQL: String { Self.statements("SET", Self.securityValues + values) }

    private static func statements(_ command: String, _ values: [(name: String, value: String)]) -> String {
        values.map { "\(command) \($0.name) = \(SQLQuoting.literal($0.value));" }.joined()
    }

    /// SQL that begins a transaction and, within it, resets the agent's session overrides to the server's configured
    /// values.
    var beginWithConfiguredValuesSQL: String { "BEGIN;" + values.map { "SET LOCAL \($0.name) TO DEFAULT;" }.joined() }

    /// The value of `PGOPTIONS` for PostgreSQL's client applications.
    package var pgOptionsValue: String {
        (Self.securityValues + values).map { "-c \($0.name)=\($0.value.escaping([" ": "\\ ", "\\": "\\\\"]))" }.joined(
            separator: " ")
    }
}

extension ConnectionString {
    /// Returns a copy that turns `default_transaction_read_only` off at connection time if `target_session_attrs` is
    /// `read-write`. libpq checks writability before any `SET` can run, so it would otherwise reject a primary that
    /// defaults to read-only transactions.
    func overridingReadOnlyDefault() -> ConnectionString {
        guard self["target_session_attrs"] == "read-write" else { return self }
        var copy = self
        copy["options"] = (self["options"].map { $0 + " " } ?? "") + "-c default_transaction_read_only=off"
        return copy
    }
}
