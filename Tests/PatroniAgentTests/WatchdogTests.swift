// The watchdog's countdown in virtual time: it never ends while all is well, and always before the lease does.
// Facts: HA-127, HA-170, HA-290, HA-291, HA-292, HA-293, HA-296, HA-298, HA-299, CFG-189, CFG-190, CFG-191, CFG-192.

import Glibc
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPlatform
@testable import PatroniPostgres

/// What a device makes of what it hears.
private struct Countdown {
    var timeout = 60
    var last: Moment?
    var end: Moment? { last.map { $0 + .seconds(Int64(timeout)) } }

    mutating func hear(_ text: String, at now: Moment) {
        for part in text.split(separator: "\n", omittingEmptySubsequences: true) {
            let words = part.split(separator: "=")
            if words.count == 2, let seconds = Int(words[1]) { (timeout, last) = (seconds, now) }
            if part.contains("1"), words.count == 1 { last = now }
            if part.contains("V") { last = nil }
        }
    }
}

/// The agents of a ``Rig`` have no `watchdog` section: what the test says counts.
private struct Leashed: LeaseGuard {
    let dog: WatchdogGuard
    /// If nil, the settings of the agent apply.
    let settings: WatchdogSettings?

    var promotionObstacle: String? { get async { await dog.activationFailure } }
    var stepDownReason: String? { dog.failureReason }
    func allowWrites(until end: Moment?) {}
    func setWatchdogDeadline(_ end: Moment?) { dog.setLeaseExpiry(end) }
    func takeFencingEvent() -> FencingEvent? { nil }
    func setSuspensionDeadline(_ moment: Moment?) {}
    func setKillDelay(_ delay: Duration) {}
    func takeSuspension() -> Bool { false }
    var hasFencer: Bool { false }
    var fencerDeadline: Moment? { nil }
    var statusSummary: String? { nil }
    func apply(_ watchdog: WatchdogSettings, _ cluster: ClusterSettings) {
        dog.applySettings(settings ?? watchdog, cluster)
    }
}

@Suite("Watchdog", .inVirtualTime) struct WatchdogTests {
    let directory: String
    let pipe: WatchdogPipe
    let start = Moment(nanoseconds: 1_000_000_000_000)

    init() throws {
        directory = String(cString: try #require(mkdtemp(strdup("/tmp/watchdog-XXXXXX"))))
        pipe = try #require(WatchdogPipe("\(directory)/dog"))
    }

    private static var log: Logger {
        var log = Logger(label: "test")
        log.logLevel = .critical
        return log
    }

    func order(
        ttl: Int64 = 30, loopWait: Int64 = 10, margin: Int? = 5, mode: WatchdogSettings.Mode = .required,
        until end: Moment? = nil
    ) -> DesiredWatchdogState {
        var settings = WatchdogSettings()
        (settings.mode, settings.device, settings.driver, settings.safetyMarginSeconds) = (
            mode, FilePath(pipe.path), .testing, margin
        )
        var cluster = ClusterSettings()
        (cluster.ttl, cluster.loopWait) = (.seconds(ttl), .seconds(loopWait))
        return DesiredWatchdogState(settings, cluster, leaseExpiry: end)
    }

    @Test(
        arguments: [
            (30, 10, 5, 25, 15), (21, 2, 5, 16, 14), (30, 10, nil, 15, 5), (21, 10, nil, 10, 0), (30, 10, 0, 30, 20),
        ] as [(Int64, Int64, Int?, Int, Int)])
    func `the timeout is ttl less the margin, or half of ttl`(
        _ ttl: Int64, _ loopWait: Int64, _ margin: Int?, _ timeout: Int, _ slack: Int
    ) {
        let order = order(ttl: ttl, loopWait: loopWait, margin: margin)
        #expect(order.timeout == timeout && order.slackSeconds == slack)
        #expect(order.problem == nil)
    }

    @Test func `what can't work is told with a way out`() {
        let short = order(ttl: 20, loopWait: 10, margin: 11).problem
        #expect(short?.finding == "the watchdog timeout (9 s) would be shorter than loop_wait (10 s)")
        #expect(short?.remedy.contains("Increase \"ttl\"") == true)
        var missing = order()
        missing.settings.device = FilePath("\(directory)/none")
        #expect(missing.problem?.finding == "watchdog device \"\(directory)/none\" does not exist")
        #expect(missing.problem?.remedy.contains("modprobe softdog") == true)
    }

    /// With a slow store the renewal is confirmed long after the lease has begun to count.
    @Test(arguments: [5, 0, nil] as [Int?], [0.005, 3, 6, 9.5])
    func `it rings only when nobody renews the lease, and then before its end`(_ margin: Int?, _ latency: Double) throws
    {
        var keeper = WatchdogController(log: Self.log)
        var countdown = Countdown()
        var next: Moment?
        var end = start
        func tend(at now: Moment) {
            if let ringing = countdown.end { #expect(now < ringing, "reset while all was well") }
            next = keeper.update(order(margin: margin, until: end), at: now)
            countdown.hear(pipe.heard(), at: now)
            if let ringing = countdown.end { #expect(ringing <= end, "the machine outlives the lease") }
        }
        for turn in 0..<12 {
            let sent = start + .seconds(10) * turn
            let answered = sent + .seconds(latency)
            while let alarm = next, alarm < answered { tend(at: alarm) }
            end = sent + .seconds(30)
            tend(at: answered)
        }
        // The store is silent from now on. All of the lease is there for stopping PostgreSQL.
        while let alarm = next { tend(at: alarm + .milliseconds(20)) }
        let ringing = try #require(countdown.end)
        #expect(end - ringing < .milliseconds(1600))
    }

    @Test func `it stops counting when nothing can be written any more, and not because a lease is over`() {
        var keeper = WatchdogController(log: Self.log)
        let end = start + .seconds(30)
        _ = keeper.update(order(until: end), at: start)
        #expect(pipe.heard() == "Ctimeout=25\n1")
        _ = keeper.update(order(until: end), at: start + .seconds(10))
        _ = keeper.update(order(until: end), at: end - .milliseconds(100))
        _ = keeper.update(order(until: end), at: end + .seconds(100))
        #expect(pipe.heard() == "")
        #expect(keeper.isArmed)
        _ = keeper.update(order(), at: end + .seconds(101))
        #expect(pipe.heard() == "V")
    }

    @Test func `a device that can't be stopped is fed as long as the agent lives`() throws {
        var keeper = WatchdogController(log: Self.log) { (path, driver) throws(FileError) in
            var device = try WatchdogDevice(opening: path, as: driver)
            device.canBeStopped = false
            return device
        }
        var countdown = Countdown()
        var now = start
        func tend(_ order: DesiredWatchdogState) -> Moment? {
            let next = keeper.update(order, at: now)
            countdown.hear(pipe.heard(), at: now)
            return next
        }
        _ = tend(order(until: now + .seconds(30)))
        now = start + .seconds(10)
        // PostgreSQL is a standby from now on, for an hour.
        var next = tend(order())
        #expect(!keeper.isArmed, "it guards no lease")
        while let alarm = next, alarm < start + .seconds(3600) {
            now = alarm
            #expect(try now < #require(countdown.end), "the machine is reset, and all is well")
            next = tend(order())
        }
        #expect(now > start + .seconds(3000))
        // It leads again, and then nobody renews the lease.
        let end = now + .seconds(30)
        next = tend(order(until: end))
        #expect(keeper.isArmed)
        while let alarm = next {
            now = alarm
            next = tend(order(until: end))
        }
        #expect(try #require(countdown.end) <= end, "the machine outlives the lease")
        _ = tend(order())
        keeper.prepareForAgentExit()
        #expect(pipe.heard() == "1V")
    }

    @Test func `new settings count from the next renewal on, off at once`() {
        var keeper = WatchdogController(log: Self.log)
        _ = keeper.update(order(until: start + .seconds(30)), at: start)
        _ = pipe.heard()
        _ = keeper.update(order(ttl: 60, until: start + .seconds(30)), at: start + .seconds(6))
        #expect(pipe.heard() == "")
        _ = keeper.update(order(ttl: 60, until: start + .seconds(70)), at: start + .seconds(10))
        #expect(pipe.heard() == "Ctimeout=55\n1")
        _ = keeper.update(order(ttl: 60, mode: .off, until: start + .seconds(70)), at: start + .seconds(11))
        #expect(pipe.heard() == "V")
    }

    @Test(arguments: [true, false])
    func `a reload that makes the watchdog usable arms it`(wasOff: Bool) {
        var keeper = WatchdogController(log: Self.log)
        let end = start + .seconds(30)
        _ = keeper.update(wasOff ? order(mode: .off, until: end) : order(loopWait: 29, until: end), at: start)
        #expect(!keeper.isArmed)
        _ = keeper.update(order(until: end), at: start + .seconds(1))
        #expect(keeper.isArmed)
    }

    @Test func `a margin that leaves no timeout disarms the device instead of resetting the node`() {
        var keeper = WatchdogController(log: Self.log)
        _ = keeper.update(order(until: start + .seconds(30)), at: start)
        _ = pipe.heard()
        let reloaded = order(margin: 30, until: start + .seconds(40))
        _ = keeper.update(reloaded, at: start + .seconds(10))
        #expect(pipe.heard() == "V")
        #expect(keeper.problem(reloaded, at: start + .seconds(10))?.finding.contains("shorter than loop_wait") == true)
    }

    @Test func `a device that can't be opened is tried again later`() throws {
        var keeper = WatchdogController(log: Self.log)
        var order = order(until: start + .seconds(300))
        // Something that can be written to, and is no watchdog.
        (order.settings.device, order.settings.driver) = ("/dev/null", .linux)
        _ = keeper.update(order, at: start)
        #expect(
            keeper.problem(order, at: start)?.finding.hasPrefix(
                "could not get the capabilities of watchdog device \"/dev/null\"") == true)
        #expect(keeper.problem(order, at: start + .seconds(61)) == nil)
        order.settings.device = FilePath(pipe.path)
        order.settings.driver = .testing
        _ = keeper.update(order, at: start + .seconds(1))
        #expect(keeper.isArmed && keeper.problem(order, at: start + .seconds(1)) == nil)
    }

    @Test func `where it is required and missing, nobody is promoted and nobody goes on leading`() async throws {
        let rig = try await Rig()
        var settings = WatchdogSettings()
        (settings.mode, settings.device) = (.automatic, FilePath("\(directory)/none"))
        let dog = WatchdogGuard(settings, ClusterSettings(), time: rig.time, log: Self.log)
        let (alpha, beta) = (
            try await rig.member("alpha", leaseGuard: Leashed(dog: dog, settings: nil)), try await rig.member("beta")
        )
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            settings.mode = .required
            dog.applySettings(settings, ClusterSettings())
            try await rig.eventually("beta leads") { await beta.server.kind == .primary }
            #expect(await alpha.server.kind != .primary)
            #expect(alpha.status.current.hasWatchdogFailed)
            await rig.ask(FailoverRequest(leader: "beta", candidate: "alpha"))
            try await rig.eventually("the request is dealt with") { try await rig.cluster().failover == nil }
            try await rig.eventually("beta leads") { await beta.server.kind == .primary }
            #expect(await alpha.server.kind != .primary)
        }
    }

    @Test func `a device that is named after a failed start is fed at once, and stopped with the lease`() async throws {
        let rig = try await Rig()
        var missing = order(mode: .automatic).settings
        missing.device = FilePath("\(directory)/none")
        let dog = WatchdogGuard(missing, ClusterSettings(), time: rig.time, log: Self.log)
        var text = ""
        func hears(_ what: String) -> Bool {
            text += pipe.heard()
            return text.contains(what)
        }
        dog.setLeaseExpiry(rig.time.now + .seconds(3600))
        _ = await dog.activationFailure
        #expect(dog.unavailabilityReason != nil)
        dog.applySettings(order(mode: .automatic).settings, ClusterSettings())
        try await rig.eventually("it is fed") { hears("1") }
        dog.setLeaseExpiry(nil)
        try await rig.eventually("it is stopped") { hears("V") }
    }

    @Test func `who leads alone is watched, maintenance mode and a clean end stop it`() async throws {
        let rig = try await Rig()
        let dog = WatchdogGuard(order().settings, ClusterSettings(), time: rig.time, log: Self.log)
        let alpha = try await rig.member("alpha", leaseGuard: Leashed(dog: dog, settings: order().settings))
        var text = ""
        func hears(_ what: String) -> Bool {
            text += pipe.heard()
            return text.contains(what)
        }
        try await rig.running(alpha) {
            try await rig.eventually("it is fed") { hears("1") }
            #expect(!text.contains("V"))
            try await rig.configure(["pause": true])
            try await rig.eventually("it is stopped") { hears("V") }
            text = ""
            try await rig.configure(["pause": .null])
            try await rig.eventually("it is fed again") { hears("1") }
        }
        await dog.prepareForAgentExit()
        #expect(hears("V"))
        #expect(text.hasSuffix("V"), "it was started again")
    }
}
