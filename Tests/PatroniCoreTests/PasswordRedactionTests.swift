// Passwords are masked in text that is logged.

import Testing

@testable import PatroniSupport

@Suite struct PasswordRedactionTests {
    @Test(arguments: [
        (#"user=u sslpassword=o\'pen\ se\\same host=h"#, "user=u sslpassword=*** host=h"),
        (#"password='a \' b' port=1"#, "password=*** port=1"),
        ("PGPASSWORD=x psql", "PGPASSWORD=*** psql"),
        ("postgres://u:p@h/db?sslpassword=x&port=1", "postgres://h/db?sslpassword=***&port=1"),
        (#"from "sslpassword=a&b"c" failed"#, #"from "sslpassword=***" failed"#),
        (#"password=a\"#, "password=***"),
    ])
    func `passwords are masked and other text is kept`(text: String, expected: String) {
        #expect(Redaction.redactText(text) == expected)
    }

    @Test(arguments: [
        ("password", true), ("sslPassWord2", true), ("ä_SECRET", true), ("archive_Command", true), ("command", true),
        ("commands", false), ("passwor", false), ("and", false), ("", false),
    ])
    func `a field is masked if its name indicates a secret`(name: String, isSecret: Bool) {
        #expect(Redaction.redactJSON(.object([name: "x"]))[name]?.string == (isSecret ? "***" : "x"))
    }
}
