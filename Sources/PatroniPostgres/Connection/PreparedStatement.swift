// A prepared statement for SQL that the agent runs frequently.

/// A named statement that is prepared once per connection.
package struct PreparedStatement: Sendable, Hashable {
    package var name: String
    package var sql: String

    package init(_ name: String, _ sql: String) {
        self.name = name
        self.sql = sql
    }
}
