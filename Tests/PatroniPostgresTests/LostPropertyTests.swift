// A replay restores the old primary's data, or the output is marked incomplete. There is no third outcome.
// PATRONI_LOST_SEED and PATRONI_LOST_FAILOVERS select a longer run.

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniPostgres

@Suite(.fewAtATime) struct LostPropertyTests {
    /// Each failover loses the transactions of this many databases. Each database is one round with its own seed.
    private static let roundsPerFailover: UInt64 = 6

    private static func variable(_ name: String) -> UInt64? { getenv(name).flatMap { UInt64(String(cString: $0)) } }

    /// Two sessions with interleaved transactions, which stay open across the fork.
    private struct Round {
        var scenario: LossScenario
        var sessions: [(connection: SQLConnection, savepoints: Int?)] = []
        var expected: [String: String] = [:]

        mutating func create(on server: TestMember) async throws {
            let name = SQLQuoting.identifier(scenario.database)
            try await server.value("CREATE DATABASE \(name) ENCODING '\(scenario.encoding)' TEMPLATE template0")
            for _ in 0..<2 { sessions.append((try await server.connect(to: scenario.database), nil)) }
            for setting in scenario.settings() { try await server.value("ALTER DATABASE \(name) SET \(setting)") }
            for script in scenario.schema() + ["SET lock_timeout = 1"] {
                try await sessions[0].connection.execute(script, by: soon())
            }
            try await sessions[1].connection.execute("SET lock_timeout = 1", by: soon())
        }

        mutating func step(isLost: Bool) async throws {
            let index = scenario.number(0...1)
            let connection = sessions[index].connection
            if sessions[index].savepoints == nil {
                if scenario.chance(20) { _ = try? await connection.execute(scenario.vacuum(), by: soon()) }
                try await connection.execute("BEGIN", by: soon())
            }
            var savepoints = sessions[index].savepoints ?? 0
            if scenario.chance(60) {
                try await connection.execute("SAVEPOINT s", by: soon())
                savepoints += 1
            }
            let failed = (try? await connection.execute(scenario.statement(isLost: isLost), by: soon())) == nil
            var ending: String?
            if savepoints > 0, failed || scenario.chance(30) {
                let undo = failed || scenario.chance(40) ? "ROLLBACK TO s; " : ""
                try await connection.execute(undo + "RELEASE s", by: soon())
                savepoints -= 1
            } else if failed || scenario.chance(3) {
                ending = "ROLLBACK"
            } else if scenario.chance(45) {
                ending = scenario.chance(10) ? "PREPARE TRANSACTION 'p'" : "COMMIT"
            }
            sessions[index].savepoints = ending == nil ? savepoints : nil
            // A deferred constraint can fail here, which ends the transaction too.
            if let ending, (try? await connection.execute(ending, by: soon())) != nil, ending.hasPrefix("PREPARE") {
                try await connection.execute("COMMIT PREPARED 'p'", by: soon())
            }
        }
    }

    @Test(arguments: ["logical", "replica"])
    func `a replay restores the data unless the output is marked incomplete`(_ level: String) async throws {
        let first = (Self.variable("PATRONI_LOST_SEED") ?? 1) + (level == "logical" ? 0 : 1_000_000)
        let failovers = Self.variable("PATRONI_LOST_FAILOVERS") ?? 1
        var (complete, statements) = (0, 0)
        for failover in 0..<failovers {
            let start = first + failover * Self.roundsPerFailover
            let result = try await run(level, seeds: start..<start + Self.roundsPerFailover)
            (complete, statements) = (complete + result.complete, statements + result.statements)
        }
        let rounds = Int(failovers * Self.roundsPerFailover)
        print("\(level): seeds from \(first): \(complete) of \(rounds) rounds complete, with \(statements) statements")
        #expect(complete * 3 >= rounds)
        #expect(statements >= complete * 10)
    }

    private func run(_ level: String, seeds: Range<UInt64>) async throws -> (complete: Int, statements: Int) {
        var rounds = seeds.map { Round(scenario: LossScenario(seed: $0)) }
        var result = (complete: 0, statements: 0)
        let compression: JSON = seeds.lowerBound / Self.roundsPerFailover % 2 == 0 ? "off" : "on"
        try await LostReplay.lose(["wal_level": .string(level), "wal_compression": compression]) { old in
            for index in rounds.indices { try await rounds[index].create(on: old) }
            for _ in 0..<20 { for index in rounds.indices { try await rounds[index].step(isLost: false) } }
        } lost: { old in
            for _ in 0..<60 { for index in rounds.indices { try await rounds[index].step(isLost: true) } }
            for index in rounds.indices {
                for session in rounds[index].sessions {
                    _ = try? await session.connection.execute("COMMIT", by: soon())
                }
                for session in rounds[index].sessions { await session.connection.close() }
                rounds[index].expected = try await old.contents(of: rounds[index].scenario.database)
            }
        } check: { replay in
            // The executable part must run even if the output is incomplete.
            let failure = try await replay.run()
            if failure != nil, let path = getenv("PATRONI_LOST_SCRIPT") {
                try AtomicFile.write(FilePath(String(cString: path)), replay.script)
            }
            try #require(failure == nil, "seeds \(seeds)")
            for (seed, round) in zip(seeds, rounds) {
                let database = round.scenario.database
                let contents = try await replay.new.contents(of: database)
                #expect(contents["canary"] == round.expected["canary"], "seed \(seed)")
                let transactions = replay.transactions.filter { [database, ""].contains($0.database) }
                let gaps = replay.gaps.filter { !$0.hasPrefix("database") || $0.contains("db\(seed) ") }
                if let reason = gaps.first ?? transactions.flatMap(\.reasonsNotToExecute).first {
                    print("seed \(seed) is incomplete: \(reason.escapedForDisplay)")
                    continue
                }
                #expect(contents == round.expected, "seed \(seed)")
                result.complete += 1
                result.statements += transactions.reduce(0) { $0 + $1.statements.count }
            }
        }
        return result
    }
}
