// The check of pg_hba rules agrees with PostgreSQL's parser.

import PatroniClusterModel
import PatroniPlatform
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct HBASyntaxTests {
    private static let rules = [
        "local all all peer", "  # comment", "host a, b c, d all md5 # comment", "host all all 10.0.0.0 255.0.0.0 md5",
        "host all all ::1/128 trust", "host all all ::ffff:10.0.0.0/120 md5", "host all all 10.0.0.5/8 md5",
        "host all all .example.com ident map=a", "host all \"a b\" samenet reject", "local all all ident",
        "host all all 10.0.0.0/33 md5", "host all all all scram-sha256", "host all all 10.0.0.1 md5",
        "host all all md5",
        "hosts all all all md5", "local all all all md5", "host all all all peer", "host all all all cert", "local all",
        "HOST all all all md5",
    ]

    @Test func `a rule is refused exactly if PostgreSQL refuses it`() async throws {
        let member = try TestMember("one")
        try await withMembers(member) {
            try await member.bootstrap()
            for rule in Self.rules {
                try AtomicFile.write(member.server.files.hbaFile, rule + "\n", mode: 0o644)
                let errors = try await member.value("SELECT count(error) FROM pg_hba_file_rules")
                #expect(errors == String(HBASyntax.problems(in: [rule]).count), "\(rule)")
            }
        }
    }
}
