// No statement, password or row leaves the node through PostgreSQL's log, and the server's own messages do.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import Testing

@testable import PatroniPostgres

@Suite struct ServerLogExcerptTests {
    private static let messagesWithData = [
        "statement: ALTER ROLE app PASSWORD 'planted'",
        "AUDIT: SESSION,1,1,WRITE,INSERT,,,INSERT INTO t VALUES ('planted'),<none>",
        "Anweisung: SELECT 'planted'",
        "planted",
        "starting planted",
        "checkpoint starting: planted",
        "redo starts at planted/planted",
        "shutting down planted",
        "out of memory planted",
        "permission denied for planted",
        "could not open file \"planted\": planted",
        "could not start WAL streaming: ERROR:  planted",
        "column \"planted\" does not exist",
        "password authentication failed for user \"planted\"",
        "parameter \"app.key\" changed to \"planted\"",
        "planted in a read-only transaction",
        "statement: SELECT '\rLOG:  planted\u{2028}FATAL:  planted\n\tPANIC:  planted'",
    ]

    private static func logs(_ severity: String, _ message: String) -> [ServerLogText] {
        let time = "2026-01-02 03:04:07.100 UTC"
        let json: JSON = [
            "timestamp": .string(time), "pid": 9, "error_severity": .string(severity), "message": .string(message),
        ]
        let field = message.replacing("\"", with: "\"\"")
        let row = "\(time),,,9,,1.9,2,,,,0,\(severity),00000,\"\(field)\",,,,,,,,\"planted\",,,0\n"
        return [
            ServerLogText("\(time) [9] planted \(severity):  \(message)\n"),
            ServerLogText("\(time) [9] \(severity):  00000: \(message)\nLOCATION:  planted\n"),
            ServerLogText("the end of a planted field\",,,0\n" + row, format: "csvlog"),
            ServerLogText(json.text() + "\n", format: "jsonlog"),
        ]
    }

    @Test(arguments: messagesWithData) func `data is in neither the excerpt nor a problem`(message: String) {
        for log in ["LOG", "ERROR", "FATAL", "planted"].flatMap({ Self.logs($0, message) }) {
            let problems = log.messages.compactMap(LogErrorClassifier(member: "one").problem)
            let text = ServerLogExcerpt.text(of: log) + problems.map(\.message).joined()
            #expect(!log.messages.isEmpty && !text.contains("planted"), "\(text)")
        }
    }

    @Test(
        arguments: [
            ("started streaming WAL from primary at 0/3000000 on timeline 2", nil),
            ("checkpoint starting: shutdown immediate", nil),
            ("database system was shut down at 2026-01-02 03:04:05 CET", nil),
            ("restored log file \"00000002000000000000000A\" from archive", nil),
            ("could not extend file \"base/5/16384\": No space left on device", nil),
            ("server process (PID 77) was terminated by signal 9: Killed", nil),
            ("standby \"pg-2\" is now a synchronous standby with priority 1", nil),
            ("starting PostgreSQL 15.1 (Debian) on x86_64, compiled by gcc", "starting PostgreSQL 15.1"),
            (
                "could not connect to the primary server: connection to \"a\" failed: Connection refused",
                "could not connect to the primary server: *** Connection refused"
            ),
            (
                "could not start WAL streaming: ERROR:  replication slot \"pg2\" does not exist",
                "could not start WAL streaming: *** replication slot \"pg2\" does not exist"
            ),
        ] as [(String, String?)])
    func `a server message is kept in every format`(message: String, shown: String?) {
        for log in Self.logs("LOG", message) {
            let text = ServerLogExcerpt.text(of: log)
            #expect(text.hasSuffix("\n2026-01-02 03:04:07.100 UTC [9] LOG:  \(shown ?? message)\n"), "\(text)")
            #expect(ServerLogExcerpt.filtering(text) == text)
        }
    }

    @Test(.enabled(if: !MessageCatalogs.translations(of: [Array("ERROR".utf8)]).isEmpty))
    func `a message in any installed language is shown in English`() {
        let format = "started streaming WAL from primary at %X/%X on timeline %u"
        for found in MessageCatalogs.translations(of: [Array(format.utf8)]) {
            let message = MessageFormat(found.translated).text(with: [1: "A", 2: "B0", 3: "7"]) { value, _ in value }
            #expect(
                message.flatMap(MessageAllowlist.text) == "started streaming WAL from primary at A/B0 on timeline 7",
                "\(message ?? "")")
        }
    }

    @Test func `the log of a member with an older release is filtered, and omitted messages are counted`() {
        let text = ServerLogExcerpt.filtering("LOG:  00000: statement: planted\nERROR:  23505: a\nERROR:  23505: b\n")
        #expect(text.hasSuffix("\n# omitted: 2 ERROR 23505, 1 LOG\n"), "\(text)")
    }

    @Test func `an error after clients have connected is quoted only if it is known`() {
        let start = """
            LOG:  database system is ready to accept read-only connections
            LOG:  execute s: SELECT $1
            DETAIL:  parameters: $1 = 'planted'

            """
        let unknown = ServerLogText(start + "FATAL:  invalid input syntax for type integer: \"planted\"")
        #expect(unknown.exitReason == nil && unknown.currentServerError == ServerLogText.omittedText)
        let known = ServerLogText(start + "PANIC:  out of memory\nCONTEXT:  SQL statement \"planted\"")
        #expect(known.exitReason == "out of memory" && known.currentServerError == "out of memory")
    }

    @Test func `a promotion ends a replica's error`() {
        let error = "FATAL:  could not connect to the primary server: Connection refused\nLOG:  database system is "
        #expect(ServerLogText(error + "ready to accept read-only connections").currentServerError != nil)
        #expect(ServerLogText(error + "ready to accept connections").currentServerError == nil)
    }

    @Test(.enabled(if: !MessageCatalogs.translations(of: [Array("ERROR".utf8)]).isEmpty))
    func `a promotion ends a replica's error in any installed language`() throws {
        for found in MessageCatalogs.translations(of: [Array("database system is ready to accept connections".utf8)]) {
            let message = try #require(MessageFormat(found.translated).text(with: [:]) { value, _ in value })
            #expect(ServerLogText("FATAL:  out of memory\nLOG:  " + message).currentServerError == nil, "\(message)")
        }
    }
}
