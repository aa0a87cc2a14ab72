// Text reaches PostgreSQL unchanged, even if a delimiter in it is part of a larger grapheme cluster.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct EscapingTests {
    /// U+0301 joins the preceding scalar, U+0600 joins the following one, and CR joins LF.
    private static let texts = ["'", "\"", "\\", ":", " ", ","].flatMap {
        ["a\($0)\u{301}b", "a\u{600}\($0)b", "\u{301}\($0)"]
    }

    private func bytes(_ text: String?) -> [UInt8]? { text.map { Array($0.utf8) } }

    @Test func `literals, identifiers, parameters and standby names keep their text`() async throws {
        let member = try TestMember("one")
        try await withMembers(member) {
            try await member.bootstrap()
            let file = member.directory + "/values.conf"
            let include = "include \(ConfigurationText.quoted(file))\n"
            try AtomicFile.write(member.server.files.baseConfigurationFile, include, mode: 0o644)
            for text in Self.texts + ["a\r\nb"] {
                #expect(bytes(try await member.value("SELECT \(SQLQuoting.literal(text))")) == bytes(text))
                let column = "SELECT json_object_keys(to_json(t)) FROM (SELECT 1 AS \(SQLQuoting.identifier(text))) t"
                #expect(bytes(try await member.value(column)) == bytes(text))

                let names = try #require(
                    SynchronousNames.waitingForAll(of: [MemberName(text), MemberName("z")]).settingValue)
                #expect(
                    Set(SynchronousNames(parsing: names)?.names.map { bytes($0.text) } ?? []) == [
                        bytes(MemberName(text).asciiName), bytes("z"),
                    ])
                // The server rejects a list that it cannot parse.
                try await member.value(
                    "ALTER SYSTEM SET synchronous_standby_names = \(SQLQuoting.literal(names.escaping(["\n": " "])))")

                try AtomicFile.write(FilePath(file), ConfigurationText.setting("app.text", text), mode: 0o644)
                let setting = try await member.value("SELECT setting FROM pg_file_settings WHERE name = 'app.text'")
                #expect(bytes(setting) == bytes(text))
            }
        }
    }

    @Test func `the bootstrap access rules name exactly one role`() async throws {
        let member = try TestMember("one")
        try await withMembers(member) {
            try await member.bootstrap()
            for name in Self.texts + ["all", "+group", "@file", "Mixed"] {
                var settings = member.server.settings
                settings.superuser.username = name
                try AtomicFile.write(
                    member.server.files.hbaFile, HostBasedAuthentication.trustRules(settings),
                    mode: 0o644)
                let rules = try await member.value(
                    "SELECT count(*) FROM pg_hba_file_rules WHERE user_name = ARRAY[\(SQLQuoting.literal(name))]")
                #expect(rules == "2", "\(name)")
            }
        }
    }

    @Test(arguments: texts)
    func `a password file and a command line keep their text`(_ text: String) {
        let escaped = text.utf8.flatMap { [UInt8(ascii: ":"), UInt8(ascii: "\\")].contains($0) ? [0x5C, $0] : [$0] }
        let line = Passfile.text(for: ["host": "h", "port": "1", "user": "u", "password": text])
        #expect(bytes(line) == Array("h:1:*:u:".utf8) + escaped + [0x0A])
        let quoted = "\"" + text.escaping(["\"": "\\\"", "\\": "\\\\"]) + "\""
        #expect(ParsedCommand("run \(quoted) end")?.arguments.map(bytes) == [bytes(text), bytes("end")])
    }

    @Test func `a line break cannot add an entry to a file`() {
        let line = Passfile.text(for: ["host": "h\r\n*", "port": "1", "user": "u", "password": "p\n*:*:*:*:q"])
        #expect(line.utf8.count { $0 == 0x0A } == 1)
        for name in ["a.b = 1\r\nssl", "a.b c", "a.1b", ".a"] {
            #expect(ParameterRules.check(name, "1", version: 150_000) { _ in false }.value == nil)
        }
        #expect(ParameterRules.check("größe_1.max", "1", version: 150_000) { _ in false }.value == "1")
    }

    @Test func `recovery settings are removed from a file with CR LF line endings`() async throws {
        let member = try TestMember("one")
        try await withMembers(member) {
            let files = member.server.files
            try FileTree.create(files.dataDirectory)
            try AtomicFile.write(files.autoConfFile, "work_mem = 64\r\nprimary_conninfo = 'host=x'\r\n")
            #expect(try ServerFileWriter(files: files).removeRecoverySettingsFromAutoConf())
            #expect(try FileReading.text(files.autoConfFile) == "work_mem = 64\r\n")
        }
    }

    @Test(arguments: ["password=\u{301}secret x", "password='a\\\u{301}' x", "postgres://u:secret@\u{301}h/db"])
    func `a password is redacted next to a combining mark`(_ text: String) {
        #expect(["password=*** x", "postgres://\u{301}h/db"].contains(Redaction.redactText(text)))
    }
}
