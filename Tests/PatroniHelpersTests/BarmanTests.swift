// patroni_barman against answers that the real pg-backup-api gives seldom or only in trouble. With real Barman:
// scripts/test-barman.
// Facts: TOOL-006, TOOL-031, TOOL-032, TOOL-033, TOOL-034, TOOL-035, TOOL-036, TOOL-037, TOOL-038, TOOL-039,
// TOOL-040, TOOL-041, TOOL-042, TOOL-043, TOOL-044, TOOL-082, TOOL-083.

import PatroniHTTP
import PatroniPlatform
import Testing

@testable import PatroniHelpers
@testable import PatroniSupport

@Suite("patroni_barman") struct BarmanTests {
    private static let operations = "/servers/main/operations"
    private static let begun: [ServerResponse] = [.json(202, ["operation_id": "7"])]

    private func run(_ url: String, _ command: String) async -> Int32 {
        let words = "--api-url \(url) --retry-wait 0 --max-retries 3 \(command)"
        return await HelperProgram.barman.run(arguments: words.split(separator: " ").map(String.init))
    }

    private static let recover = "recover --barman-server main --ssh-command ssh --loop-wait 0 --datadir=/data"

    @Test func `the agent's other arguments are passed over`() async throws {
        let server = PlayedServer([
            "GET /status": [.json(200, "OK")], "POST \(Self.operations)": Self.begun,
            "GET \(Self.operations)/7": [.json(200, ["status": "IN_PROGRESS"]), .json(200, ["status": "DONE"])],
        ])
        let status = try await server.run { url in
            await run(url, Self.recover + " --scope=batman --role=replica --connstring=postgres://")
        }
        #expect(status == 0)
        #expect(
            server.requests[1] == "POST \(Self.operations) "
                + #"{"type":"recovery","backup_id":"latest","remote_ssh_command":"ssh","destination_directory":"/data"}"#
        )
        #expect(server.requests.count == 4)
    }

    @Test func `a failed recovery, and an API that talks nonsense`() async throws {
        let failed = PlayedServer([
            "GET /status": [.json(200, "OK")], "POST \(Self.operations)": [.json(500, ["error": "busy"])] + Self.begun,
            "GET \(Self.operations)/7": [.text(200, "<html>"), .json(200, ["status": "FAILED"])],
        ])
        #expect(try await failed.run { await run($0, Self.recover) } == 1)
        let senseless = PlayedServer(["GET /status": [.json(200, "OK")], "POST \(Self.operations)": [.json(404, [:])]])
        #expect(try await senseless.run { await run($0, Self.recover) } == 2)
        #expect(senseless.requests.count == 1 + 3)
    }

    @Test func `an API that is not well, or not there`() async throws {
        #expect(
            try await PlayedServer(["GET /status": [.json(200, "starting")]]).run { await run($0, Self.recover) } == 254
        )
        #expect(await run("http://127.0.0.1:1", Self.recover) == 1)
    }

    private struct Outcome: Equatable {
        var status: Int32
        /// The request that begins an operation.
        var asked: String?
        init(_ status: Int32, _ asked: String?) { (self.status, self.asked) = (status, asked) }
    }

    @Test func `the configuration changes only with the roles that are meant`() async throws {
        let answers = [
            "GET /status": [ServerResponse.json(200, "OK")], "POST \(Self.operations)": Self.begun,
            "GET \(Self.operations)/7": [.json(200, ["status": "DONE"])],
        ]
        func outcome(_ role: String, _ options: String) async throws -> Outcome {
            let server = PlayedServer(answers)
            let status = try await server.run { url in
                await run(url, "config-switch --barman-server main \(options) on_role_change \(role) batman")
            }
            return Outcome(status, server.requests.dropFirst().first)
        }
        #expect(
            try await outcome("primary", "--barman-model here")
                == Outcome(0, #"POST \#(Self.operations) {"type":"config_switch","model_name":"here"}"#))
        #expect(
            try await outcome("demoted", "--reset --switch-when demoted")
                == Outcome(0, #"POST \#(Self.operations) {"type":"config_switch","reset":true}"#))
        #expect(try await outcome("standby_leader", "--reset --switch-when always").status == 0)
        #expect(try await outcome("replica", "--barman-model here") == Outcome(1, nil))
        #expect(try await outcome("standby_leader", "--barman-model here --switch-when promoted") == Outcome(1, nil))
        #expect(try await outcome("primary", "--barman-model=") == Outcome(4, nil))
        #expect(try await outcome("primary", "--barman-model here --reset") == Outcome(2, nil))
        #expect(try await outcome("primary", "") == Outcome(2, nil))
        // Gone since 4.0 (TOOL-044).
        #expect(try await outcome("master", "--barman-model here") == Outcome(2, nil))
    }

    @Test func `messages go to a file, and no command is a question for help`() async throws {
        #expect(await HelperProgram.barman.run(arguments: ["--api-url", "http://127.0.0.1:1"]) == 255)
        #expect(await HelperProgram.barman.run(arguments: ["recover"]) == 2)
        #expect(await HelperProgram.barman.run(arguments: ["--help"]) == 0)
        #expect(HelperProgram(startedAs: "/usr/bin/patroni_barman") == .barman)
        #expect(HelperProgram(startedAs: "/usr/bin/patroni") == nil)
    }
}
