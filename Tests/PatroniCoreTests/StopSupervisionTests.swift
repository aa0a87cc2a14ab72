// Stops that take long: who is waited for, and what ends the wait.
// Facts: HA-004, HA-147.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Stop supervision") struct StopSupervisionTests {
    typealias Look = StopSupervision.ProcessSnapshot
    typealias Sender = StopSupervision.WALSenderProcess

    static func supervision(
        _ mode: StopMode = .fast, isPrimary: Bool = true, change: (inout ClusterSettings) -> Void = { _ in }
    ) -> StopSupervision {
        var settings = ClusterSettings()
        change(&settings)
        return StopSupervision(mode, requestedAt: .start, settings: settings, isPrimary: isPrimary)
    }

    /// Looks every second from the first to the last second; what is not "wait", with its second.
    static func steps(
        _ supervision: inout StopSupervision, seconds: ClosedRange<Int>, _ look: (Int) -> Look
    ) -> [Int: StopSupervision.Step] {
        var found: [Int: StopSupervision.Step] = [:]
        for second in seconds {
            let step = supervision.nextStep(for: look(second), at: .start + .seconds(second))
            if step != .wait { found[second] = step }
        }
        return found
    }

    static let stuck = Sender(pid: 7, sentLSN: LSN(50))
    static let quiet = Sender(pid: 8, sentLSN: LSN(90))

    @Test func `an ordinary stop is only watched`() {
        var stop = Self.supervision()
        let found = Self.steps(&stop, seconds: 0...4) { second in
            Look(
                controlFileState: second < 3 ? .inProduction : .shutDown, clientCount: second < 2 ? 3 : 0,
                walSenders: [Self.quiet])
        }
        #expect(found.isEmpty)
    }

    @Test(arguments: [ControlState.inArchiveRecovery, .inCrashRecovery])
    func `a recovering server with only an idle checkpointer is stopped immediately after ttl`(_ state: ControlState) {
        func firstEscalation(isIdle: (Int) -> Bool) -> Int? {
            var stop = Self.supervision(isPrimary: false)
            let found = Self.steps(&stop, seconds: 0...100) { second in
                var snapshot = Look(controlFileState: state)
                snapshot.hasOnlyIdleCheckpointer = isIdle(second)
                return snapshot
            }
            return found.first { $0.value == .stopImmediately(.interruptedCrashRestart) }?.key
        }
        #expect(firstEscalation { $0 >= 2 } == 32)
        // A restartpoint can take long.
        #expect(firstEscalation { $0 < 2 } == nil)
    }

    @Test func `before the last checkpoint the sender that stands still behind the others is ended, alone`() {
        var stop = Self.supervision()
        let found = Self.steps(&stop, seconds: 0...6) { second in
            Look(controlFileState: .inProduction, walSenders: second < 6 ? [Self.stuck, Self.quiet] : [Self.quiet])
        }
        #expect(found == [5: .terminateWALSenders([7])])
    }

    @Test func `one that moves is let go on`() {
        var stop = Self.supervision()
        let found = Self.steps(&stop, seconds: 0...30) { second in
            Look(
                controlFileState: .inProduction, walSenders: [Sender(pid: 7, sentLSN: LSN(UInt64(second))), Self.quiet])
        }
        // The other one has nothing more to send; it is not behind anybody, so it gets three times as long.
        #expect(found.values.contains(.terminateWALSenders([7])) == false)
        #expect(found.keys.min() == 15 && found[15] == .terminateWALSenders([8]))
    }

    @Test func `when nobody is behind all of them are ended, later`() {
        var stop = Self.supervision()
        let found = Self.steps(&stop, seconds: 0...15) { _ in
            Look(controlFileState: .inProduction, walSenders: [Self.quiet, Sender(pid: 9, sentLSN: nil)])
        }
        #expect(found[5] == .terminateWALSenders([9]), "of this one nothing is known")
        #expect(found.filter { $0.value.ends(8) }.keys.sorted() == [15])
    }

    @Test func `who does not go is told again`() {
        var stop = Self.supervision()
        let found = Self.steps(&stop, seconds: 0...8) { _ in
            Look(controlFileState: .inProduction, walSenders: [Self.stuck, Self.quiet])
        }
        #expect(found.filter { $0.value.ends(7) }.keys.sorted() == [5, 6, 7, 8])
    }

    @Test func `the checkpoint takes as long as the disk takes, and counts from its end`() {
        var stop = Self.supervision()
        let found = Self.steps(&stop, seconds: 0...97) { second in
            Look(controlFileState: second < 90 ? .shuttingDown : .shutDown, walSenders: [Self.quiet])
        }
        #expect(found == [95: .terminateWALSenders([8]), 96: .terminateWALSenders([8]), 97: .terminateWALSenders([8])])
    }

    @Test func `a suspended client session blocks the shutdown for at most ttl`() {
        var stop = Self.supervision() { $0.ttl = .seconds(20) }
        var snapshot = Look(controlFileState: .inProduction, clientCount: 1)
        snapshot.hasSuspendedClient = true
        let found = Self.steps(&stop, seconds: 0...25) { _ in snapshot }
        #expect(found == [20: .stopImmediately(.clientSuspended), 25: .kill(.immediateStopIgnored)])
    }

    @Test func `a shutdown whose sessions the agent has suspended is not escalated`() {
        var stop = Self.supervision()
        var snapshot = Look(controlFileState: .inProduction, walSenders: [Self.stuck], isFrozen: true)
        (snapshot.hasSuspendedClient, snapshot.areSessionsFenced) = (true, true)
        #expect(Self.steps(&stop, seconds: 0...300) { _ in snapshot }.isEmpty)
    }

    @Test func `primary_stop_timeout counts in synchronous mode: immediate, then kill`() {
        let sync: (inout ClusterSettings) -> Void = {
            $0.primaryStopTimeout = .seconds(3)
            $0.synchronousMode = .on
        }
        var stop = Self.supervision(change: sync)
        let found = Self.steps(&stop, seconds: 0...6) { _ in Look(controlFileState: .shuttingDown) }
        #expect(found == [3: .stopImmediately(.primaryStopTimeoutExpired), 6: .kill(.primaryStopTimeoutExpired)])
        var standby = Self.supervision(isPrimary: false, change: sync)
        #expect(Self.steps(&standby, seconds: 0...9) { _ in Look(controlFileState: .shuttingDown) }.isEmpty)
        var asynchronous = Self.supervision() { $0.primaryStopTimeout = .seconds(3) }
        #expect(Self.steps(&asynchronous, seconds: 0...9) { _ in Look(controlFileState: .shuttingDown) }.isEmpty)
        var zero = Self.supervision() {
            sync(&$0)
            $0.primaryStopTimeout = .zero
        }
        #expect(Self.steps(&zero, seconds: 0...9) { _ in Look(controlFileState: .shuttingDown) }.isEmpty)
    }

    @Test(arguments: [false, true]) func `a hanging archive command ends the shutdown`(isHandover: Bool) {
        var stop = Self.supervision()
        if isHandover { (stop.consumers, stop.archiverLimit) = ([:], .stalledFile) }
        var found = Self.steps(&stop, seconds: 0...100) { second in
            Look(controlFileState: second < 20 ? .shuttingDown : .shutDown, archivingFile: second < 10 ? "A" : "B")
        }
        #expect(found.removeValue(forKey: isHandover ? 30 : 70) == .stopImmediately(.archiveCommandStalled))
        #expect(found.keys.min() == (isHandover ? 35 : 75), "an immediate stop has its five seconds")
        var busy = Self.supervision()
        let long = Self.steps(&busy, seconds: 0...200) { second in
            Look(controlFileState: .shutDown, archivingFile: "\(second / 50)")
        }
        #expect(long.isEmpty, "it gets on")
    }

    @Test func `the archive backlog can be skipped once the replicas have all WAL`() {
        var stop = Self.supervision()
        (stop.consumers, stop.archiverLimit) = ([:], .backlog)
        let found = Self.steps(&stop, seconds: 0...103) { second in
            var snapshot = Look(
                controlFileState: second < 50 ? .shuttingDown : .shutDown, walSenders: second < 100 ? [Self.quiet] : [])
            snapshot.archiverPID = 9
            return snapshot
        }
        #expect(found == [101: .stopArchiver(9), 102: .stopArchiver(9), 103: .stopImmediately(.archiveCommandStalled)])
    }

    @Test(arguments: [false, true]) func `a command that has begun to copy is never interrupted`(skipsBacklog: Bool) {
        var stop = Self.supervision()
        stop.archiverLimit = skipsBacklog ? .backlog : .stalledFile
        var snapshot = Look(controlFileState: .shutDown, archivingFile: "A")
        (snapshot.archiverPID, snapshot.isArchivingUnsafeToInterrupt) = (9, true)
        #expect(Self.steps(&stop, seconds: 0...3600) { _ in snapshot }.values.allSatisfy { $0 == .stopArchiver(9) })
    }

    @Test func `a frozen server is killed: it could go on any moment`() {
        var stop = Self.supervision()
        let frozen = Look(controlFileState: .inProduction, clientCount: 2, isFrozen: true)
        #expect(Self.steps(&stop, seconds: 0...4) { _ in frozen }.isEmpty)
        #expect(stop.nextStep(for: frozen, at: .start + .seconds(5)) == .kill(.processesFrozen))
        var immediate = Self.supervision(.immediate)
        #expect(immediate.nextStep(for: frozen, at: .start) == .kill(.processesFrozen))
    }

    @Test func `a single observation of frozen processes is not enough, because a paused host causes it too`() {
        var stop = Self.supervision()
        #expect(
            Self.steps(&stop, seconds: 0...90) { Look(controlFileState: .shuttingDown, isFrozen: $0 == 60) }.isEmpty)
    }

    @Test(arguments: [
        Look(controlFileState: .inProduction, clientCount: 1), Look(controlFileState: .inProduction),
        Look(controlFileState: .shuttingDown), Look(controlFileState: .inArchiveRecovery), Look(controlFileState: nil),
        Look(controlFileState: .shutDown, archivingFile: "A"),
    ])
    func `no slow step ends the shutdown for a handover`(snapshot: Look) {
        var stop = Self.supervision()
        stop.consumers = [:]
        #expect(Self.steps(&stop, seconds: 0...3600) { _ in snapshot }.isEmpty)
    }

    @Test func `an immediate stop has five seconds`() {
        var stop = Self.supervision(.immediate)
        #expect(
            Self.steps(&stop, seconds: 0...5) { _ in Look(controlFileState: .inProduction) } == [
                5: .kill(.immediateStopIgnored)
            ]
        )
    }
}

extension StopSupervision.Step {
    fileprivate func ends(_ pid: Int32) -> Bool {
        if case .terminateWALSenders(let pids) = self { pids.contains(pid) } else { false }
    }
}
