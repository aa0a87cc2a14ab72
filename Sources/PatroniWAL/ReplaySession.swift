// The session settings and temporary functions that the generated statements depend on.

enum ReplaySession {
    /// The WAL already contains the effects of triggers, rules and foreign key actions, so they must not fire again.
    private static let settings = [
        "client_encoding = 'UTF8'", "standard_conforming_strings = on", "search_path = pg_catalog, pg_temp",
        "session_replication_role = replica", "row_security = off", "DateStyle = ISO", "IntervalStyle = postgres",
        "extra_float_digits = 3", "lc_monetary = 'C'", "xmloption = content", "array_nulls = on",
    ]

    private static let expectRows = """
        CREATE OR REPLACE FUNCTION pg_temp.expect_rows(expected int, actual bigint) RETURNS void LANGUAGE plpgsql AS \
        $$BEGIN IF actual <> expected THEN RAISE 'conflict: expected % rows, found %', expected, actual USING HINT = \
        'Rows were changed after the failover, or this transaction was already replayed.'; END IF; END$$;
        """

    /// `byteasend` returns its argument, which turns the bytes into a value of any varlena type. Stored values can contain
    /// type OIDs, so the type must have the same OID as on the old primary.
    private static let storedValue = [
        """
        CREATE OR REPLACE FUNCTION pg_temp.retype(bytea, anyelement) RETURNS anyelement LANGUAGE internal IMMUTABLE \
        AS 'byteasend';
        """,
        """
        CREATE OR REPLACE FUNCTION pg_temp.stored_value(anyelement, oid, bytea) RETURNS anyelement LANGUAGE plpgsql \
        IMMUTABLE AS $$BEGIN IF pg_typeof($1)::oid <> $2 THEN RAISE 'type % was re-created', pg_typeof($1); END IF; \
        RETURN pg_temp.retype($3, $1); END$$;
        """,
    ]

    /// `pg_temp.unchanged(xmin)` is false for rows that were written between the fork and `patroni.replay_start`.
    /// Without that setting it is always true, because the age of transaction 0 is the maximum.
    private static func unchanged(since xid: UInt32) -> String {
        """
        CREATE OR REPLACE FUNCTION pg_temp.unchanged(xid) RETURNS boolean LANGUAGE sql STABLE AS \
        $$SELECT age($1) > age('\(xid)'::xid) OR age($1) <= \
        age(coalesce(nullif(current_setting('patroni.replay_start', true), ''), '0')::xid)$$;
        """
    }

    static func setup(forkXID: UInt32) -> [String] {
        [settings.map { "SET \($0);" }.joined(separator: " "), expectRows, unchanged(since: forkXID)] + storedValue
    }
}
