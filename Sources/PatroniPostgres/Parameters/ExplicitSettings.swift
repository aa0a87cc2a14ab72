// Queries the parameters that a running server takes from its configuration files, command line and environment.

import PatroniConfiguration

package enum ExplicitSettings {
    /// A query that returns the `name` and `value` of each explicitly set parameter. It requires a superuser. The
    /// parameters that Patroni controls are always included.
    ///
    /// `pg_settings` alone is not sufficient: it omits custom parameters, and it shows the session's value if the role
    /// or the database overrides a parameter. For such parameters, the query uses the value from the command line, or
    /// otherwise the last entry in the configuration files.
    ///
    /// The `tcp_` parameters use `reset_val`, because they read as zero on a Unix socket. The SQL contains no
    /// backslash, so it does not depend on `standard_conforming_strings`.
    package static let query = """
        SELECT DISTINCT ON (pg_catalog.lower(name)) name, value FROM (
          SELECT name, CASE WHEN name ~ '^tcp_' THEN reset_val ELSE pg_catalog.current_setting(name) END AS value,
            1 AS rank, 0 AS place
          FROM pg_catalog.pg_settings
          WHERE context <> 'internal' AND setting <> '(disabled)'
            AND source IN ('configuration file', 'command line', 'environment variable')
            OR name IN (\(AgentControlledParameter.all.map { "'\($0.name)'" }.joined(separator: ", ")))
          UNION ALL
          SELECT pg_catalog.replace(parts[1], '-', '_'), parts[2], 2, place
          FROM pg_catalog.unnest(pg_catalog.string_to_array(pg_catalog.regexp_replace(
            pg_catalog.pg_read_file('postmaster.opts', 0, 1000000, true), '^[^"]*"|"[[:space:]]*$', '', 'g'), '" "'))
            WITH ORDINALITY AS arguments (argument, place),
            pg_catalog.regexp_match(argument, '^(?:-c|--)?([[:alpha:]_][[:alnum:]_$.-]*)=(.*)$') AS parts
          WHERE parts IS NOT NULL
          UNION ALL
          SELECT name, setting, 3, seqno FROM pg_catalog.pg_file_settings WHERE error IS NULL
        ) AS candidates
        WHERE name !~* '^recovery_target'
          AND (name ~ '[.]' OR pg_catalog.lower(name) IN (SELECT pg_catalog.lower(name) FROM pg_catalog.pg_settings))
        ORDER BY pg_catalog.lower(name), rank, place DESC
        """
}
