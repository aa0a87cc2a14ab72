// What PostgreSQL 17 to 19 do otherwise than those before: their files on any machine, the rest on the server under test
// (`make versions`).

import PatroniClusterModel
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite("Newer servers", .fewAtATime) struct NewerServerTests {
    /// The beginning of `global/pg_control` of a standby that was stopped at 0/60002C0 (17) and 0/60002C8 (19rc1).
    static let controlFiles = [
        (
            """
            efacf84ec10e2d6ba40600008979100c02000000000000006a0f2d6b00000000b0000006000000002800000600000000\
            01000000010000000100000001000000e402000000000000036000000100000000000000da0200000100000001000000\
            0100000000000000690f2d6b000000000000000000000000e302000000000000e803000000000000c002000600000000\
            01000000000000000000000000000000000000000000000000000000010000000100000064000000080000000a000000\
            000000004000000000000000080000000000000087d63241002000000000020000200000000000014000000020000000\
            cc070000000800000100000001000000768d812f9b04c3d3fd30e80644e9a5f2171543d0a3b41554182ad03f95fde9bc\
            aa25086a0000000000000000000000000000000000000000
            """, "7722845159426665711", "0/60002C0"
        ),
        (
            """
            76cde01cc40e2d6b710700008d95130c02000000000000006d0f2d6b00000000b0000006000000002800000600000000\
            010000000100000001000000010000000100000000000000980200000000000003600000010000000100000000000000\
            8e0200000100000001000000010000006c0f2d6b0000000000000000000000009702000000000000e803000000000000\
            c80200060000000001000000000000000000000000000000000000000000000000000000010000000000000064000000\
            080000000a000000000000008000000000000000080000000000000087d6324100200000000002002000000000200000\
            000000014000000020000000cc0700000008000001000000010000000100000001c9d73d0e9ed7e6a73987846b6856a5\
            dd084d6edb1e8de76f94c78363a3914b8b000000d3d7283c
            """, "7722845171471142262", "0/60002C8"
        ),
    ]

    @Test(arguments: controlFiles)
    func `control files are read without pg_controldata`(_ digits: String, _ identifier: String, _ end: String) throws {
        let bytes = stride(from: 0, to: digits.utf8.count, by: 2).compactMap { offset in
            UInt8(digits.dropFirst(offset).prefix(2), radix: 16)
        }
        let control = try ControlFile.parse(bytes).get()
        #expect(control.systemIdentifier == SystemIdentifier(identifier))
        #expect(control.state == .shutDownInRecovery)
        #expect(control.timeline == Timeline(1) && control.checkpoint == LSN("0/60000B0"))
        #expect(control.minimumRecoveryEnd == LSN(end) && control.minimumRecoveryTimeline == Timeline(1))
        #expect(control.allowsRewind)
        var damaged = bytes
        damaged[40] ^= 1
        #expect(throws: ControlFile.ParseError.wrongChecksum) { try ControlFile.parse(damaged).get() }
    }

    /// NEXT-072.
    @Test func `a checkpoint includes unlogged tables since PostgreSQL 19`() {
        #expect(PostmasterController.checkpointStatement(version: 180_000) == "CHECKPOINT")
        #expect(PostmasterController.checkpointStatement(version: 190_000) == "CHECKPOINT (FLUSH_UNLOGGED)")
    }

    @Test func `a copy that was never started is nobody's former primary`() async throws {
        try await withServer { primary in
            _ = try await primary.start()
            let copy = try await TestServer(standbyOf: primary)
            let (read, looked) = (try await copy.control.read(by: soon()), await copy.control.inspect(by: soon()))
            await copy.remove()
            #expect(read.state == .startingUp)
            #expect(looked == .initialized(read))
        }
    }

    @Test(.enabled(if: InstalledServer.version >= 17, "transaction_timeout came with PostgreSQL 17"))
    func `the operator's transaction_timeout ends no session of ours`() async throws {
        try await withServer { server in
            _ = try await server.start([("transaction_timeout", "200ms")])
            let connection = try await SQLConnection.open(server.settings.localConnection(.patroni), by: soon())
            #expect(try await connection.query("SELECT 1 FROM pg_sleep(0.5)", by: soon()).first?[0] == "1")
            await connection.close()
        }
    }

    @Test func `keywords that this libpq does not know keep nobody from connecting`() async throws {
        try await withServer { server in
            _ = try await server.start()
            var connection = server.settings.localConnection(.patroni)
            connection["sslnegotiation"] = "postgres"
            connection["a_keyword_of_tomorrow"] = "x"
            let opened = try await SQLConnection.open(connection, by: soon())
            #expect(try await opened.query("SELECT 1", by: soon()).first?[0] == "1")
            await opened.close()
        }
    }
}
