// The session settings and temporary functions that the generated statements depend on.

enum ReplaySessionSQL {
    /// The session settings for a replay. `session_replication_role = replica` keeps triggers, rules and foreign key
    /// actions from firing, because the WAL already contains their effects.
    private static let settings = [
        "client_encoding = 'UTF8'", "standard_conforming_strings = on", "search_path = pg_catalog, pg_temp",
        "session_replication_role = replica", "row_security = off", "DateStyle = ISO", "IntervalStyle = postgres",
        "extra_float_digits = 3", "lc_monetary = 'C'", "xmloption = content", "array_nulls = on",
        "default_transaction_read_only = off",
    ]

    private static let rowCountCheckFunction = """
        CREATE OR REPLACE FUNCTION pg_temp.expect_rows(expected int, actual bigint) RETURNS void LANGUAGE plpgsql AS \
        $$BEGIN IF actual <> expected THEN RAISE 'conflict: expected % rows, found %', expected, actual USING HINT = \
        'Rows were changed after the failover, or this transaction was already replayed.'; END IF; END$$;
        """

    /// SQL functions that cast raw on-disk bytes to any varlena type. The cast reuses the internal function
    /// `byteasend`, which returns its argument unchanged. The type must have the same OID as on the old primary,
    /// because stored values can contain type OIDs.
    private static let storedValueFunctions = [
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

    /// Returns the definition of the SQL function `before_fork`, which tests whether a row was written before the
    /// timelines diverged.
    ///
    /// An `xmin` far in the future counts as old, because frozen rows keep their `xmin` across a wraparound. An `xmin`
    /// in the near future counts as new, because it can belong to a concurrent transaction.
    private static func beforeForkFunction(_ xid: UInt32) -> String {
        """
        CREATE OR REPLACE FUNCTION pg_temp.before_fork(xid) RETURNS boolean LANGUAGE sql STABLE AS \
        $$SELECT age($1) NOT BETWEEN -10000000 AND age('\(xid)'::xid)$$;
        """
    }

    /// SQL functions that keep a replay from overwriting rows or using table definitions that changed after the
    /// failover. The setting `patroni.replayed` lists the transaction IDs of the replay itself, as in `,745,746,`. If
    /// the setting is unset, changed rows are not detected. If it is `force`, table definitions are not checked either.
    private static let conflictCheckFunctions = [
        """
        CREATE OR REPLACE FUNCTION pg_temp.begin_replay() RETURNS void LANGUAGE plpgsql AS \
        $$DECLARE ids text := current_setting('patroni.replayed', true); BEGIN IF starts_with(ids, ',') THEN \
        PERFORM set_config('patroni.replayed', ',' || txid_current() % 4294967296 || ids, false); END IF; END$$;
        """,
        """
        CREATE OR REPLACE FUNCTION pg_temp.unchanged(xid) RETURNS boolean LANGUAGE sql STABLE AS \
        $$SELECT pg_temp.before_fork($1) OR starts_with(current_setting('patroni.replayed', true), ',') IS NOT TRUE \
        OR strpos(current_setting('patroni.replayed', true), ',' || $1::text || ',') > 0$$;
        """,
        """
        CREATE OR REPLACE FUNCTION pg_temp.expect_table(t regclass, id oid, width int, enums oid[] = '{}', \
        last_label oid = 0) RETURNS void LANGUAGE plpgsql AS $$BEGIN \
        IF current_setting('patroni.replayed', true) IS DISTINCT FROM 'force' AND (t::oid <> id \
        OR EXISTS (SELECT FROM pg_attribute WHERE attrelid = id AND attnum BETWEEN 1 AND width \
        AND NOT pg_temp.before_fork(xmin)) \
        OR EXISTS (SELECT FROM pg_enum WHERE enumtypid = ANY (enums) AND oid <= last_label \
        AND NOT pg_temp.before_fork(xmin)) \
        OR EXISTS (SELECT FROM pg_trigger WHERE tgrelid = id AND tgenabled IN ('A', 'R')) \
        OR EXISTS (SELECT FROM pg_rewrite WHERE ev_class = id AND ev_enabled IN ('A', 'R'))) \
        THEN RAISE 'conflict: the definition of % was changed after the failover', t; END IF; END$$;
        """,
    ]

    static let beginTransaction = "SELECT pg_temp.begin_replay();"

    static func setupStatements(forkXID: UInt32) -> [String] {
        [settings.map { "SET \($0);" }.joined(separator: " "), rowCountCheckFunction, beforeForkFunction(forkXID)]
            + conflictCheckFunctions + storedValueFunctions
    }
}
