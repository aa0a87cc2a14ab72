// The decisions of the PgBouncer controller. The primary is 10.0.0.1, on timeline 2.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport
import Testing

@testable import PatroniPooler

@Suite struct RoutingTests {
    private let first = Endpoint(host: "10.0.0.1", port: 5432)
    private let second = Endpoint(host: "10.0.0.2", port: 5432)
    private let third = Endpoint(host: "10.0.0.3", port: 5432)
    private let leader = ServerReport.leader(startTime: "noon", timeline: 2)
    private var now = Moment(nanoseconds: 0)
    private var settings = PoolerSettings()
    private var routing: Routing

    init() {
        settings.localSocketDirectory = "/run/postgresql"
        routing = Routing(settings, target: first, isStopped: false, at: now)
        routing.recordMembers([first, second, third])
        routing.recordConnection(to: first, isOpen: true, at: now)
        routing.record(leader, of: first, at: now)
        _ = routing.route(at: now)
    }

    private mutating func route(after seconds: Double = 0.01, _ reports: [Endpoint: ServerReport] = [:]) -> Route {
        now = now + .seconds(seconds)
        for (server, report) in reports { routing.record(report, of: server, at: now) }
        return routing.route(at: now)
    }

    private mutating func isStopped(after seconds: Double, _ reports: [Endpoint: ServerReport] = [:]) -> Bool {
        if case .stopped = route(after: seconds, reports) { true } else { false }
    }

    @Test mutating func `a new primary is served before any request to the failed one has timed out`() {
        #expect(route([second: .leader(startTime: "dawn", timeline: 3)]) == .serving(second))
        #expect(route([first: leader]) == .serving(second))
    }

    @Test mutating func `a former leader does not end a pause`() {
        routing.recordConnection(to: first, isOpen: false, at: now)
        #expect(route([second: .leader(startTime: "dawn", timeline: 1), first: leader]) == .paused)
        #expect(route(after: 11, [second: .leader(startTime: "restored", timeline: 1)]) == .serving(second))
    }

    @Test mutating func `only the primary can announce a stop`() {
        #expect([second, first].map { routing.recordAnnouncedStop(on: $0.host, at: now) } == [false, true])
        #expect(route(after: 9, [first: leader]) == .paused)
        #expect(route(after: 2) == .paused)
        #expect(route([first: leader]) == .serving(first))
    }

    @Test mutating func `a restarted primary ends an announced pause`() {
        _ = routing.recordAnnouncedStop(on: first.host, at: now)
        #expect(route([first: .leader(startTime: "later", timeline: 2)]) == .serving(first))
    }

    @Test(arguments: [ServerReport.noAgent, .unreachable, .primaryWithoutLock])
    mutating func `a primary is served without its agent`(report: ServerReport) {
        #expect(route(after: 600, [first: report]) == .serving(first))
    }

    @Test mutating func `an isolated node gives its clients up before the limit`() {
        routing.recordConnection(to: first, isOpen: false, at: now)
        let (connected, isolated) = (
            isStopped(after: 11, [first: .unreachable, second: .replica, third: .replica]),
            isStopped(after: 1, [third: .unreachable])
        )
        #expect(!connected && isolated)
    }

    @Test(arguments: [true, false]) mutating func `a pause ends at the limit`(hasLocalServer: Bool) {
        if !hasLocalServer { routing = Routing(PoolerSettings(), target: first, isStopped: false, at: now) }
        _ = route([first: leader])
        routing.recordConnection(to: first, isOpen: false, at: now)
        #expect(route(after: 59, [second: .replica, third: .replica]) == .paused)
        #expect(isStopped(after: 2) == hasLocalServer)
        routing.recordConnection(to: first, isOpen: false, at: now)
        #expect(route() != .paused)
    }

    @Test mutating func `after a boot, a replica is not served`() {
        routing = Routing(settings, target: first, isStopped: true, at: now)
        routing.recordConnection(to: first, isOpen: true, at: now)
        let withoutLocalServer = isStopped(after: 1, [first: leader])
        routing.recordLocalServer(isRunning: true, at: now)
        let withReplica = isStopped(after: 1, [first: .replica])
        #expect(withoutLocalServer && withReplica)
        #expect(route(after: 2, [first: .noAgent]) == .serving(first))
    }

    @Test mutating func `a report from before the server started does not show that it has no agent`() {
        routing = Routing(settings, target: first, isStopped: true, at: now)
        routing.recordLocalServer(isRunning: true, at: now)
        routing.recordConnection(to: first, isOpen: false, at: now)
        _ = route(after: 20, [first: .noAgent])
        routing.recordConnection(to: first, isOpen: true, at: now)
        let results = [isStopped(after: 0.1), isStopped(after: 1, [first: .noAgent]), isStopped(after: 5)]
        #expect(results == [true, true, true])
        #expect(route([first: .noAgent]) == .serving(first))
    }

    @Test mutating func `outdated roles stop PgBouncer`() {
        var results: [Bool] = []
        for (seconds, isRunning) in [(59, false), (2, false), (1, true)] {
            now = now + .seconds(seconds)
            routing.recordLocalServer(isRunning: isRunning, at: now)
            results.append(isStopped(after: 0, [first: leader]))
        }
        #expect(results == [false, true, false])
    }
}
