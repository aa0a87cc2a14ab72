// Generates a database with random tables, and random transactions on them.

import TestSupport

@testable import PatroniPostgres
@testable import PatroniSimulation
@testable import PatroniSupport

struct LossScenario {
    private struct Table {
        var name: String
        var columns: [(name: String, type: Int)]
    }

    private static let fragments = [
        "'", "\"", "\\", "\r\n", "\n", "\t", "\u{1B}[2K", "--", "/*", "$$", ";", ":x", ":'x'", "\\! echo", "\\q", "\\.",
        "\r\nINSERT INTO canary VALUES (1); COMMIT;\r\n", "NULL", "{", "}", ",", "(", ")", " ", "%s", "=", "ü",
        "\u{85}", "a",
    ]
    private static let unicodeFragments = [
        "'\u{301}", "\"\u{301}", "\\\u{301}", "\u{202E}", "😀", "\u{2028}", "\u{600}'",
    ]

    /// Types with sample values. `$` stands for a hostile string.
    private static let types: [(name: String, values: [String])] = [
        ("text", ["$", "repeat($, 900)", "$ || (SELECT string_agg(md5(g::text), '') FROM generate_series(1, 400) g)"]),
        ("text", ["$", "''"]), ("varchar(500)", ["$"]), ("char(3)", ["'a'", "''"]), ("name", ["$"]),
        ("bytea", ["convert_to($, 'UTF8')", "'\\x00ff'"]), ("bool", ["true", "false"]), ("\"char\"", ["'x'", "''''"]),
        ("int2", ["'-32768'", "7"]), ("int8", ["'-9223372036854775808'", "42"]), ("oid", ["'4294967295'"]),
        ("float4", ["0.1", "'-0'", "'NaN'", "'1e-45'"]), ("float8", ["'5e-324'", "'-Infinity'", "pi()"]),
        ("numeric", ["1.0", "1.00", "'NaN'", "-1e-40", "1e300", "0.000"]),
        ("money", ["'-92233720368547758.08'", "0.05"]),
        ("date", ["'4713-01-01 BC'", "'5874897-12-31'", "'infinity'", "'2024-02-29'"]),
        ("timestamp", ["'294276-12-31 23:59:59.999999'", "'0001-12-31 01:02:03.4 BC'", "'-infinity'"]),
        ("timestamptz", ["now()", "'1883-11-18 12:00 America/Chicago'"]), ("time", ["'24:00'", "'01:02:03.000004'"]),
        ("timetz", ["'01:02:03-15:59:59'", "'12:00+05:30'"]), ("uuid", ["md5($)"]),
        ("interval", ["'-1 mon 2 days -03:04:05.6'", "'178000000 years'", "'2000000000 hours'", "'1 mon -1 day'"]),
        ("json", ["to_json($)", "E'{\"a\" :\\r\\n 1}'"]), ("xml", ["'<a>b</a>c'"]),
        ("jsonb", ["jsonb_build_object($, ARRAY[1.50, NULL], 'k', $)", "to_jsonb($)", "'[[], {}, true]'"]),
        ("inet", ["'192.0.2.1'", "'2001:db8::1/64'"]), ("cidr", ["'192.0.2.0/24'", "'::/0'"]),
        ("macaddr", ["'08:00:2b:01:02:03'"]), ("macaddr8", ["'08:00:2b:01:02:03:04:05'"]),
        ("varbit", ["B'101'", "B''"]),
        ("text[]", ["ARRAY[$, NULL, '']", "'{}'", "ARRAY[[$, 'NULL'], [NULL, $]]"]),
        ("int[]", ["'[-1:0][2:3]={{1,2},{NULL,4}}'", "ARRAY(SELECT generate_series(1, 3000))"]),
        ("numeric[]", ["'{1.10,NaN}'"]), ("timetz[]", ["'{01:00+01,02:00-02}'"]),
        ("box[]", ["'{(1,1),(0,0);(2,2),(1,1)}'"]),
        ("int4range", ["'[1,5)'", "'empty'", "'(,)'"]), ("numrange", ["'(1.5,2.50]'", "'[,3)'"]),
        ("tstzrange[]", ["ARRAY[tstzrange(now(), 'infinity')]"]), ("words", ["words($, NULL)", "words('', 'b')"]),
        (
            InstalledServer.version < 14 ? "numrange[]" : "nummultirange",
            ["'{\"[1.5,2)\"}'", "'{}'", "'{[1,2),(3.25,)}'"]
        ),
        ("mood", ["'sad'", "E'it''s\\r\\nü'"]), ("mood[]", ["enum_range(NULL::mood)"]), ("small", ["3"]),
        ("small[]", ["'{1,2}'"]), ("pair", ["ROW(1, $)", "ROW(NULL, NULL)"]), ("pair[]", ["ARRAY[ROW(2, $)::pair]"]),
        ("point", ["'(1.5,-2)'"]), ("tsvector", ["to_tsvector('simple', $)"]), ("pg_lsn", ["'1/2'"]),
        ("tid", ["'(1,2)'"]),
    ]

    /// Statements that usually make the output incomplete. `@` stands for a table.
    private static let disruptions = [
        "ALTER TABLE @ ADD extra int DEFAULT 7", "ALTER TABLE @ ALTER id TYPE bigint", "ALTER TABLE @ DROP COLUMN n",
        "ALTER TABLE @ RENAME n TO m", "CREATE TABLE late AS SELECT 1 AS id", "DROP TABLE @ CASCADE",
        "ALTER TYPE mood RENAME VALUE 'sad' TO 'glad'", "SELECT lo_from_bytea(0, 'x')",
        "TRUNCATE @ RESTART IDENTITY CASCADE",
        "REFRESH MATERIALIZED VIEW summary", "ALTER TABLE @ REPLICA IDENTITY NOTHING",
        "ALTER TYPE pair DROP ATTRIBUTE a",
        "TRUNCATE @ CASCADE; ALTER TABLE @ RENAME TO renamed", "ALTER TABLE @ ENABLE ALWAYS TRIGGER audit",
    ]

    private(set) var database = ""
    private(set) var encoding = "UTF8"
    private var random: RandomSource
    private var tables: [Table] = []
    private var isDisrupted = false

    init(seed: UInt64) {
        random = RandomSource(seed: seed)
        encoding = pick(["UTF8", "UTF8", "UTF8", "LATIN1", "WIN1252", "EUC_JP"])
        database = InstalledServer.databaseName("db\(seed) " + hostile(limit: 24))
        isDisrupted = chance(25)
    }

    mutating func number(_ range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &random) }
    mutating func chance(_ percent: Int) -> Bool { number(1...100) <= percent }
    private mutating func pick<Element>(_ elements: [Element]) -> Element { elements[number(0...elements.count - 1)] }

    private mutating func hostile(limit: Int = 200) -> String {
        let fragments =
            encoding == "UTF8"
            ? Self.fragments + Self.unicodeFragments : Self.fragments.filter { encoding == "LATIN1" || $0 != "\u{85}" }
        let text = (0..<number(1...4)).map { _ in pick(fragments) }.joined()
        return text.utf8.count <= limit ? text : "x"
    }

    private mutating func identifier(_ prefix: String) -> String {
        chance(40) ? SQLQuoting.identifier(prefix + hostile(limit: 40)) : prefix
    }

    private mutating func value(_ type: Int) -> String {
        if chance(15) { return "NULL::\(Self.types[type].name)" }
        let sample = pick(Self.types[type].values).escaping(["$": SQLQuoting.literal(hostile()) + "::text"])
        return "CAST(\(sample) AS \(Self.types[type].name))"
    }

    /// Must succeed.
    mutating func schema() -> [String] {
        var scripts = [
            """
            CREATE TYPE mood AS ENUM ('sad', E'it''s\\r\\nü'); CREATE DOMAIN small AS int CHECK (VALUE < 10);
            CREATE TYPE pair AS (a int, b text); CREATE TYPE words AS RANGE (subtype = text);
            CREATE TABLE canary (n int); CREATE TABLE journal (id serial PRIMARY KEY, what text);
            CREATE MATERIALIZED VIEW summary AS SELECT count(*) FROM journal;
            CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS
             $$BEGIN INSERT INTO public.journal (what) VALUES (TG_OP); RETURN NULL; END$$
            """
        ]
        if chance(5) {
            scripts.append("CREATE UNLOGGED TABLE scratch (id int, n int)")
            tables.append(Table(name: "scratch", columns: []))
        }
        for index in 0..<number(2...4) { scripts += table("t\(index)") }
        return scripts
    }

    /// Defaults of the database that change how values are parsed and printed.
    mutating func settings() -> [String] {
        [
            "TimeZone = 'Asia/Kathmandu'", "DateStyle = 'SQL, DMY'", "IntervalStyle = sql_standard",
            "extra_float_digits = -3", "array_nulls = off", "xmloption = document", "backslash_quote = off",
            "standard_conforming_strings = off", "client_encoding = SQL_ASCII",
        ].filter { chance(30) && (InstalledServer.version < 19 || !$0.hasPrefix("standard_conforming_strings")) }
    }

    private mutating func table(_ prefix: String) -> [String] {
        var table = Table(name: identifier(prefix), columns: [])
        for index in 0..<number(1...6) {
            table.columns.append((identifier("c\(index)"), number(0...Self.types.count - 1)))
        }
        let name = table.name
        let key = pick(["PRIMARY KEY", "PRIMARY KEY", "PRIMARY KEY", "", "PRIMARY KEY DEFERRABLE", "NOT NULL"])
        let isPartitioned = key == "PRIMARY KEY" && chance(25)
        let identity = !isPartitioned && chance(15) ? "GENERATED \(pick(["ALWAYS", "BY DEFAULT"])) AS IDENTITY" : ""
        var columns = ["id int \(identity) \(key)", "gone text", "n int"]
        columns += table.columns.map { "\($0.name) \(Self.types[$0.type].name)" }
        if chance(20) { columns.append("twice int GENERATED ALWAYS AS (id * 2) STORED") }
        var scripts = [
            "CREATE TABLE \(name) (\(columns.joined(separator: ", ")))"
                + (isPartitioned ? " PARTITION BY HASH (id)" : "")
        ]
        if isPartitioned {
            scripts += (0..<2).map {
                "CREATE TABLE \(prefix)_\($0) PARTITION OF \(name) FOR VALUES WITH (MODULUS 2, REMAINDER \($0))"
            }
        } else if key == "NOT NULL" {
            scripts.append("CREATE UNIQUE INDEX \(prefix)_key ON \(name) (id) INCLUDE (n)")
            scripts.append("ALTER TABLE \(name) REPLICA IDENTITY USING INDEX \(prefix)_key")
        } else if chance(key == "PRIMARY KEY" ? 20 : 80) {
            scripts.append("ALTER TABLE \(name) REPLICA IDENTITY FULL")
        }
        if !isPartitioned, chance(20) {
            scripts.append("CREATE TABLE \(prefix)_child () INHERITS (\(name))")
            tables.append(Table(name: "\(prefix)_child", columns: table.columns))
        }
        if key == "PRIMARY KEY", chance(30) {
            scripts.append(
                "CREATE TABLE \(prefix)_item (id int PRIMARY KEY REFERENCES \(name) ON DELETE CASCADE ON UPDATE CASCADE, n int)"
            )
            tables.append(Table(name: "\(prefix)_item", columns: []))
        }
        if chance(30) {
            scripts.append(
                "CREATE TRIGGER audit AFTER INSERT OR DELETE ON \(name) FOR EACH ROW EXECUTE FUNCTION audit()")
        }
        if chance(20) { scripts.append("ALTER TABLE \(name) ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY") }
        scripts.append(
            "INSERT INTO \(name) (id, gone) OVERRIDING SYSTEM VALUE SELECT g, 'x' FROM generate_series(1, 6) g")
        scripts.append("ALTER TABLE \(name) DROP gone, ADD added text DEFAULT \(SQLQuoting.literal(hostile()))")
        tables.append(table)
        return scripts
    }

    mutating func vacuum() -> String { "VACUUM \(pick(tables).name)" }

    /// A statement inside a transaction block. It can fail, for example on a constraint or a lock.
    mutating func statement(isLost: Bool) -> String {
        let table = pick(tables)
        let (name, id) = (table.name, number(1...20))
        let names = (["id", "n"] + table.columns.map(\.name)).joined(separator: ", ")
        let values = (["\(number(0...2))"] + table.columns.map { value($0.type) }).joined(separator: ", ")
        let insert = "INSERT INTO \(name) (\(names)) OVERRIDING SYSTEM VALUE"
        let column = table.columns.isEmpty ? nil : pick(table.columns)
        let assignment = column.map { "\($0.name) = \(value($0.type))" } ?? "n = 5"
        switch number(1...100) {
        case 1...20: return "\(insert) VALUES (\(id), \(values)), (\(id + 20), \(values)) ON CONFLICT DO NOTHING"
        case 21...32: return "\(insert) SELECT \(id + 40), \(values) FROM generate_series(1, \(number(1...2)))"
        case 33...40: return "\(insert) VALUES (\(id), \(values)) ON CONFLICT (id) DO UPDATE SET \(assignment)"
        case 41...44: return "COPY \(name) (id) FROM PROGRAM 'seq \(id * 100) \(id * 100 + number(0...30))'"
        case 45...62: return "UPDATE \(name) SET \(assignment) WHERE id % 5 = \(id % 5) AND id < 200"
        case 63...70: return "UPDATE \(name) SET n = \(number(0...2)) WHERE id % 3 = \(id % 3)"
        case 71...76: return "UPDATE \(name) SET id = id + \(number(1...9)) WHERE id = \(id)"
        case 77...84: return "DELETE FROM \(pick(["", "ONLY"])) \(name) WHERE id % 7 = \(id % 7)"
        case 85...88: return "DELETE FROM ONLY \(name) WHERE ctid = (SELECT max(ctid) FROM ONLY \(name))"
        case 89...90: return "TRUNCATE \(name) CASCADE"
        case 91...92: return pick(["ANALYZE \(name)", "CHECKPOINT", "SELECT FROM \(name) FOR KEY SHARE"])
        default: return isLost && isDisrupted ? pick(Self.disruptions).escaping(["@": name]) : "SELECT"
        }
    }
}

extension InstalledServer {
    /// PostgreSQL 19 rejects line breaks in the name of a database.
    static func databaseName(_ name: String) -> String { version < 19 ? name : name.filter { !$0.isNewline } }
}
