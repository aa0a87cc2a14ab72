// A turn written down and read again decides the same, and nothing that is damaged passes for a record.

import Testing

@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniHA
@testable import PatroniSupport

extension CycleRecord {
    /// A turn driven to its end, as the agent writes it down.
    static func of(_ now: Observation, _ memory: RuleState = RuleState(), _ world: World = World()) -> CycleRecord {
        var record = CycleRecord(observation: now, ruleState: memory, steps: [], took: .milliseconds(7))
        var turn = DecisionCycle(now, memory)
        while true {
            let verdict = turn.nextVerdict()
            let learned = world.answer(verdict.decision, for: turn.observation)
            let began = turn.observation.now
            record.steps.append(Step(verdict: verdict, result: learned, began: began, took: .milliseconds(2)))
            guard let learned else { return record }
            turn.record(learned, at: began + .milliseconds(2))
        }
    }

    var entry: FlightEntry { FlightEntry(at: .noon, member: observation.me, event: .cycle(self)) }
}

@Suite("Flight record") struct RecordTests {
    private static func random(_ seed: UInt64) -> CycleRecord {
        var random = SeededRandom(seed: seed)
        let now = random.observation()
        return .of(now, random.memory(), random.world())
    }

    @Test func `every turn survives being written down and read again, and decides the same`() throws {
        for seed in UInt64(1)...200 {
            let record = Self.random(seed)
            let line = try record.entry.encodedLine()
            #expect(!line.contains("\n"))
            let read = try FlightEntry(line: line)
            var wanted = record
            wanted.observation = Redaction.redactObservation(record.observation)
            #expect(read.cycle == wanted, "seed \(seed)")
            #expect(read.cycle?.firstReplayDifference() == nil, "seed \(seed)")
            #expect(try FlightEntry(line: read.encodedLine()) == read, "seed \(seed)")
            #expect(try read.encodedLine() == line, "seed \(seed)")
        }
    }

    @Test func `a rule that decides otherwise today is found`() throws {
        let record = try FlightEntry(line: CycleRecord.of(.standby.unlocked).entry.encodedLine()).cycle
        let difference = try #require(
            record?.firstReplayDifference(using: EveryRule.tables(without: "leader-race/ask-the-others")))
        #expect(difference.step == 1)
        #expect(difference.recorded.ruleName == "leader-race/ask-the-others")
        #expect(difference.replayed.ruleName == "leader-race/healthiest")
    }

    @Test func `a changed byte anywhere is noticed`() throws {
        let line = Array(try CycleRecord.of(.primary).entry.encodedLine().utf8)
        for index in line.indices {
            for mask: UInt8 in [1, 0x20, 0x80] {
                var damaged = line
                damaged[index] ^= mask
                #expect(throws: RecordDecodingError.self, "byte \(index)") {
                    try FlightEntry(line: String(decoding: damaged, as: UTF8.self))
                }
            }
        }
        for length in 0..<line.count {
            #expect(throws: RecordDecodingError.self) {
                try FlightEntry(line: String(decoding: line[..<length], as: UTF8.self))
            }
        }
    }

    @Test func `a field that a record of an older version lacks has its default`() throws {
        var json = try #require(try JSON(encoding: RuleState()).object)
        json["role"] = nil
        json["divergence"] = nil
        #expect(try JSON.object(json).decoded(RuleState.self) == RuleState())
        var now = try #require(try JSON(encoding: Observation.primary).object)
        var settings = try #require(now["settings"]?.object)
        settings["ttl"] = nil
        now["settings"] = .object(settings)
        #expect(try JSON.object(now).decoded(Observation.self) == .primary)
    }

    @Test func `what can't be understood is told with its place`() throws {
        var now = try #require(try JSON(encoding: Observation.primary).object)
        now["lease"] = ["held": ["until": "soon"]]
        let error = #expect(throws: RecordDecodingError.self) { try JSON.object(now).decoded(Observation.self) }
        #expect(error?.description == "lease.held.until: expected an object")
        #expect(throws: RecordDecodingError.self) { try JSON.string("x").decoded(CycleRecord.self) }
        #expect(throws: RecordDecodingError.self) { try JSON.object([:]).decoded(FlightEntry.self) }
    }

    @Test func `all kinds of numbers and texts keep their value`() throws {
        struct Everything: Codable, Equatable {
            var small: [Int8] = [-128, 127]
            var large: [UInt64] = [0, .max]
            var numbers: [Double] = [0.5, -3]
            var floats: [Float] = [0.25]
            var bytes: [UInt8] = [255]
            var shorts: [Int16] = [-1]
            var unsigned: [UInt16] = [1]
            var words: [UInt32] = [.max]
            var longs: [Int] = [.min, .max]
            var huge: [UInt] = [.max]
            var signed: [Int32] = [-5]
            var nothing: String?
            var flags: [Bool?] = [true, nil, false]
            var names: [MemberName: Int] = ["alpha": 1]
            var odd: Duration = .nanoseconds(1) / 3
            var text = "\u{1F418} \"quoted\"\n"
            var before = WallTime(microseconds: -1)
        }
        let json = try JSON(encoding: Everything())
        #expect(try JSON.parse(json.text()).decoded(Everything.self) == Everything())
    }

    @Test func `equal values are written the same, however they came to be`() throws {
        struct Sets: Codable {
            var texts: [String: Int] = [:]
            var names: [MemberName: Int] = [:]
            var set: Set<MemberName> = []
        }
        func text(_ order: [Int], room: Int) throws -> String {
            var sets = Sets()
            sets.names.reserveCapacity(room)
            sets.set.reserveCapacity(room)
            sets.texts.reserveCapacity(room)
            for number in order {
                sets.texts["m\(number)"] = number
                sets.names[MemberName("m\(number)")] = number
                sets.set.insert(MemberName("m\(number)"))
            }
            return try JSON(encoding: sets).text()
        }
        let numbers = Array(1...9)
        #expect(try text(numbers, room: 9) == text(numbers.reversed(), room: 900))
        #expect(
            try text([2, 1], room: 2)
                == #"{"texts":{"m1":1,"m2":2},"names":["m1",1,"m2",2],"set":["m1","m2"]}"#)
    }

    @Test func `the end of an agent is written down too`() throws {
        var now = Observation.primary
        now.isAgentShuttingDown = true
        var record = ShutdownRecord(now)
        var shutdown = ShutdownSequence(now)
        let events: [ShutdownSequence.Event] = [
            .stopRequested, .checkpointWritten(ShutdownCheckpoint(location: LSN(100)), at: .start),
            .peerStatusesReceived([.standby("beta", at: 128)], at: .start), .lockReleased(.written(nil)),
            .serverStopped(nil),
            .memberPublished,
        ]
        for event in events {
            record.append(.init(shutdown.nextStep(), event, began: .start))
            shutdown.record(event)
        }
        record.append(.init(shutdown.nextStep(), nil, began: .start))
        let line = try FlightEntry(at: .noon, member: "alpha", event: .shutdown(record)).encodedLine()
        guard case .shutdown(let read) = try FlightEntry(line: line).event else {
            Issue.record("another event")
            return
        }
        #expect(read.steps == record.steps)
        #expect(read.firstStepDifferingOnReplay() == nil)
        var changed = read
        changed.observation.dcs = .unreachable(.noAnswer)
        changed.observation.lease = .none
        #expect(changed.firstStepDifferingOnReplay() != nil)
    }
}

@Suite("Records of stops") struct ShutdownRecordTests {
    @Test func `a stop is replayed for the purpose it had`() throws {
        var record = ShutdownRecord(.primary, purpose: .becomingStandbyCluster(isArchiving: true))
        var shutdown = record.initialState
        let checkpoint = ShutdownCheckpoint(location: LSN(100))
        for event in [.stopRequested, .checkpointWritten(checkpoint, at: .start), .serverStopped(checkpoint)]
            as [ShutdownSequence.Event]
        {
            record.append(.init(shutdown.nextStep(), event, began: .start))
            shutdown.record(event)
        }
        record.append(.init(shutdown.nextStep(), nil, began: .start))
        let line = try FlightEntry(at: .noon, member: "alpha", event: .shutdown(record)).encodedLine()
        guard case .shutdown(var read) = try FlightEntry(line: line).event else {
            Issue.record("another event")
            return
        }
        #expect(read.firstStepDifferingOnReplay() == nil)
        read.purpose = .agentExitOrSwitchover
        #expect(read.firstStepDifferingOnReplay() != nil)
    }
}

@Suite("Secrets") struct RedactionTests {
    @Test(arguments: [
        ("postgres://bob:hunter2@db:5432/postgres", "postgres://db:5432/postgres"),
        ("see postgres://bob:p/w@db:1/x and https://a:b@c/d", "see postgres://db:1/x and https://c/d"),
        ("host=db password=hunter2 user=bob", "host=db password=*** user=bob"),
        ("host=db password='two words' user=bob", "host=db password=*** user=bob"),
        ("x?sslpassword=abc&sslmode=on", "x?sslpassword=***&sslmode=on"),
        ("PGPASSWORD = hunter2", "PGPASSWORD =***"),
        ("a = b, mail@example.org", "a = b, mail@example.org"),
        ("postgres://db:5432/postgres", "postgres://db:5432/postgres"),
        ("password='open", "password=***"),
    ])
    func `addresses and connection strings lose their passwords`(_ text: String, _ wanted: String) {
        #expect(Redaction.redactText(text) == wanted)
        #expect(Redaction.redactText(wanted) == wanted)
    }

    @Test func `no secret gets into a line`() throws {
        let now = Observation.standby.cluster { cluster in
            cluster.configuration?.values = ["postgresql": ["parameters": ["x": "hunter2"]]]
            cluster.change("alpha") {
                $0.connectionURL = "postgres://bob:hunter2@alpha:5432/postgres"
                $0.apiURL = "http://bob:hunter2@alpha:8008/patroni"
                $0.proxyURL = "postgres://proxy:5432/postgres?password=hunter2"
                $0.pendingRestartReason = ["primary_conninfo": ["old_value": "hunter2"]]
            }
        }.settings {
            $0.standbyCluster = StandbyClusterSource([
                "host": "elsewhere", "password": "hunter2", "restore_command": "fetch hunter2", "port": 5432,
            ])
        }
        var memory = RuleState()
        memory.cloneFailure = .init(reason: "pg_basebackup: connection to password=hunter2 failed", at: .start)
        let line = try CycleRecord.of(now, memory).entry.encodedLine()
        #expect(!line.contains("hunter2"))
        #expect(line.contains("elsewhere"))
        let turn = try #require(try FlightEntry(line: line).cycle)
        #expect(turn.firstReplayDifference() == nil)
    }
}

@Suite("Flight log") struct FlightLogTests {
    private func later(_ now: Observation, _ seconds: Int) -> Observation {
        now.with {
            $0.now = .start + .seconds(seconds)
            $0.lease = $0.lease == .none ? .none : .held(until: .start + .seconds(seconds + 20))
        }
    }

    @Test func `what an earlier run has left comes first, however late it is read`() {
        var log = FlightLog()
        func entry(_ second: Int) -> FlightEntry {
            FlightEntry(
                at: WallTime(secondsSince1970: Int64(second)), member: "alpha", event: .agentStarted(version: "1"))
        }
        log.record(entry(200))
        log.prepend((1...150).map(entry))
        #expect(log.entries.count == FlightLog.capacity)
        #expect(log.entries.last == entry(200))
        #expect(log.entries.dropLast().last == entry(150))
    }

    @Test func `a quiet turn is not written down, whatever the leader does`() {
        var log = FlightLog()
        let told1 = log.record(.of(.primary), role: .primary)
        #expect(told1 != nil)
        for second in 1...50 {
            let told2 = log.record(.of(later(.primary, second)), role: .primary)
            #expect(told2 == nil)
        }
        #expect(log.entries.count == 1)
        #expect(log.leaderLastSeen == .start + .seconds(50))
    }

    @Test func `what changes is written down`() {
        var log = FlightLog()
        let told3 = log.record(.of(.standby), role: .replica)
        #expect(told3 != nil)
        let told4 = log.record(.of(.standby.ledBy("gamma")), role: .replica)
        #expect(told4 != nil)
        let told5 = log.record(.of(.standby.storeSilent), role: .replica)
        #expect(told5 != nil)
        let other = Observation.standby.with { $0.dcs = .unreachable(DCSError(.unreachable, "another text")) }
        let told6 = log.record(.of(other), role: .replica)
        #expect(told6 == nil)
        let told7 = log.record(.of(.standby), role: .replica)
        #expect(told7 != nil)
        let won = log.record(.of(.standby.unlocked), role: .replica)
        #expect(won?.cycle?.actions.last == .startJob(.promote))
        #expect(won?.cycle?.leaderLastSeen == .start)
        let told8 = log.record(.of(.standby), role: .primary)
        #expect(told8 != nil)
    }

    @Test func `the same attempt over and over again does not fill the record`() {
        var log = FlightLog()
        var world = World()
        world.acquisition = .unknown(.noAnswer)
        var written = 0
        for second in 0..<60 {
            let turn = CycleRecord.of(later(.standby.unlocked, second), RuleState(), world)
            if log.record(turn, role: .replica) != nil { written += 1 }
        }
        #expect(written == 6)
    }

    @Test func `only the last changes are kept in memory`() {
        var log = FlightLog()
        for number in 0..<300 {
            log.record(FlightEntry(at: .noon, member: "beta", event: .agentStarted(version: "\(number)")))
        }
        #expect(log.entries.count == FlightLog.capacity)
        #expect(log.entries.last?.event == .agentStarted(version: "299"))
    }
}
