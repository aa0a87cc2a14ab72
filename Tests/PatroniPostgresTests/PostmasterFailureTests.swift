// PostgreSQL does not start: it says itself why, and the agent passes that on, wherever it was written.

import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite("Postmaster failure", .fewAtATime) struct PostmasterFailureTests {
    /// What is told of a start that fails.
    private func failure(
        _ server: TestServer, _ options: [(name: String, value: String)] = [], sharedOutput: String = "/dev/null"
    ) async throws -> String {
        let launch = server.launch(options)
        let formerList = await FailedStartDiagnoser.currentLogfilesStamp(in: FilePath(server.data))
        let postmaster = try await Postmaster.start(launch, binaries: server.programs)
        var status: Int32?
        if case .exited(let code) = await postmaster.waitUntilReady(by: soon()) { status = code }
        try #require(status != nil, "PostgreSQL runs")
        let version = try #require(DataDirectoryVersion.read(FilePath(server.data)))
        let failure = FailedStartDiagnoser(
            launch: launch, binaries: server.programs, version: version, currentLogfilesStampBeforeStart: formerList,
            standardErrorPath: FilePath(sharedOutput))
        return await failure.message(status: status, by: soon())
    }

    @Test(arguments: ["on", "off"]) func `a typo is told with its file and line`(collector: String) async throws {
        try await withServer { server in
            let file = server.data + "/postgresql.conf"
            let text = try FileReading.text(FilePath(file))
            try await server.write(file, text + "shared_bufers = 1\n")
            let line = text.split(separator: "\n", omittingEmptySubsequences: false).count
            #expect(
                try await failure(server, [("logging_collector", collector)])
                    == "unrecognized configuration parameter \"shared_bufers\" in file \"\(file)\" line \(line)")
            // Nothing is left of the check.
            #expect(!FileReading.exists(FilePath(server.data + "/postmaster.pid")))
        }
    }

    @Test(.enabled(if: InstalledServer.version >= 15, "older servers report it only on standard error"))
    func `a key that others may read is told with the mode that it needs`() async throws {
        try await withServer { server in
            let (key, certificate) = (server.directory + "/key", server.directory + "/certificate")
            let made = try await server.programs.run(
                "openssl",
                [
                    "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
                    "-subj", "/CN=m", "-keyout", key, "-out", certificate,
                ], by: soon())
            try #require(made.isSuccess, "\(made.errorOutput)")
            try FileOwnership.setMode(0o644, of: FilePath(key))
            let why = try await failure(server, [("ssl", "on"), ("ssl_cert_file", certificate), ("ssl_key_file", key)])
            #expect(why.hasPrefix("private key file \"\(key)\" has group or world access ("), "\(why)")
            #expect(why.contains("0600"), "\(why)")
        }
    }

    @Test func `what the log collector wrote is told, but nothing of an earlier start`() async throws {
        try await withServer { server in
            let file = server.data + "/pg_hba.conf"
            let text = try FileReading.text(FilePath(file))
            for method in ["first", "second"] {
                try await server.write(file, "local all all \(method)\n" + text)
                let why = try await failure(server)
                #expect(why.hasPrefix("invalid authentication method \"\(method)\" (line 1 of "), "\(why)")
                #expect(why.contains("could not load "), "\(why)")
            }
            // Without the collector it stands where the agent's own output goes, which may be a file.
            let output = server.directory + "/output"
            try await server.write(output, Self.sharedOutput)
            let options = [(name: "logging_collector", value: "off")]
            #expect(
                try await failure(server, options, sharedOutput: output)
                    == "could not locate a valid checkpoint record")
            let why = try await failure(server, options)
            #expect(why.hasPrefix("PostgreSQL exited during startup (exit code 1); see the agent's output"), "\(why)")
        }
    }

    private static let sharedOutput = """
        2026-01-02 03:04:05.678 UTC [1] FATAL:  an earlier start
        2026-01-02 03:04:06.678 UTC [7] LOG:  starting PostgreSQL 15.1 on x86_64-pc-linux-gnu, compiled by gcc, 64-bit
        2026-01-02 03:04:06,700 INFO: postmaster pid=7
        2026-01-02 03:04:07.678 UTC [9] LOG:  invalid primary checkpoint record
        2026-01-02 03:04:07.678 UTC [9] PANIC:  could not locate a valid checkpoint record
        2026-01-02 03:04:07.679 UTC [11] FATAL:  the database system is starting up
        2026-01-02 03:04:07.680 UTC [7] LOG:  startup process (PID 9) was terminated by signal 6: Aborted

        """

    @Test func `a rejected login names an expired password, but not an unknown role`() {
        let log = """
            FATAL:  password authentication failed for user "shop"
            DETAIL:  User "shop" has an expired password.
            FATAL:  password authentication failed for user "mistyped-password"
            DETAIL:  Role "mistyped-password" does not exist.
            FATAL:  role "root" does not exist
            """
        let messages = ServerLogText(log).messages
        #expect(messages.map(\.isLoginRejection) == [true, true, false])
        #expect(messages.map { $0.passwordFailure?.hasSuffix("expired") } == [true, false, nil])
        #expect(
            messages[1].passwordFailure?.contains("mistyped") == false
                && messages[1].allowedText?.contains("mistyped") == false)
    }

    @Test func `tables and JSON are read like lines`() {
        let table = #"""
            2026-01-02 03:04:07 UTC,,,9,,1.9,2,,2026-01-02 03:04:06 UTC,,0,LOG,00000,"listening, too",,,,,,,,"","postmaster",,0
            2026-01-02 03:04:07 UTC,,,9,,1.9,3,,2026-01-02 03:04:06 UTC,,0,LOG,F0000,"no ""x""","of
            two lines",,,,"line 1",,,"","postmaster",,0
            2026-01-02 03:04:07 UTC,,,9,,1.9,4,,2026-01-02 03:04:06 UTC,,0,FATAL,F0000,"could not load it",,,,,,,,"","postmaster",,0

            """#
        #expect(
            ServerLogText(table, format: "csvlog").exitReason
                == "no \"x\" (of two lines line 1); could not load it")
        let objects = """
            {"pid":9,"error_severity":"LOG","message":"listening"}
            {"pid":9,"error_severity":"FATAL","message":"password=secret is wrong","hint":"Mend it."}
            """
        #expect(ServerLogText(objects, format: "jsonlog").exitReason == "password=*** is wrong (Mend it.)")
        #expect(ServerLogText("LOG:  all is well\n").exitReason == nil)
    }
}
