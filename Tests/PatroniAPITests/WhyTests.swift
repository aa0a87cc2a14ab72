// `GET /why`: what last changed at this member, for programs and for people.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniHTTP
import PatroniPorts
import PatroniSupport
import Testing

@testable import PatroniAPI

@Suite("Why") struct WhyTests {
    /// A standby of a cluster that p0 leads, at the end of a turn that settled.
    private static func turn(_ leader: MemberName, at second: Int) throws -> CycleRecord {
        let identifier = try #require(SystemIdentifier("7000000000000000001"))
        var cluster = threeMembers()
        cluster.initialize = .done(identifier)
        cluster.leader = Leader(name: leader)
        let standby = RunningServer(
            recovery: .standby(StandbyProgress(received: LSN(5), replayed: LSN(5), replicationState: "streaming")),
            timeline: Timeline(1), version: 150_018)
        let now = Observation(
            now: Moment(nanoseconds: Int64(second) * 1_000_000_000),
            wallTime: WallTime(secondsSince1970: 1_795_262_400 + Int64(second)), me: "p1", dcs: .cluster(cluster),
            dataDirectory: .initialized(ControlData(systemIdentifier: identifier, state: .inArchiveRecovery)),
            server: .running(standby))
        var turn = DecisionCycle(now, RuleState())
        var record = CycleRecord(observation: now, ruleState: RuleState(), steps: [])
        let first = turn.nextVerdict()
        record.steps.append(.init(verdict: first, result: .upstreamSettingsChecked(.upToDate), began: now.now))
        turn.record(.upstreamSettingsChecked(.upToDate))
        record.steps.append(.init(verdict: turn.nextVerdict(), began: now.now))
        return record
    }

    static func log() throws -> FlightLog {
        var log = FlightLog()
        _ = log.record(try turn("p0", at: 0), role: .replica)
        _ = log.record(try turn("p2", at: 60), role: .replica)
        return log
    }

    @Test func `programs get JSON`() async throws {
        let log = try Self.log()
        try await withAPI(.replica()) { api in
            api.backend.change { $0.flight = log }
            let answer = try await api.send(.get, "/why")
            #expect(answer.status == 200)
            let page = try JSON.parse(answer.body)
            #expect(page["last_change"]?["summary"] == "p1 is now following p2 instead of p0")
            #expect(page["last_leader_change"]?["after"] == ["role": "follower", "leader": "p2"])
            #expect(page["nobody_leads"] == .null)
            #expect(page["recent"]?.array?.count == 2)
            let step = page["last_change"]?["steps"]?.array?.last
            #expect(step?["rule"] == "following/streams")
            #expect(
                step?["because"] == """
                    If the replica is streaming on the leader's timeline, it cannot have diverged, and no action is \
                    needed.
                    """)
        }
    }

    @Test func `what keeps the next failover from being one of seconds is told`() async throws {
        var cluster = threeMembers()
        cluster.sync = SyncState(leader: "p0", quorum: 1, standbys: ["p1", "p2"], version: KeyVersion(5))
        for index in cluster.members.indices {
            (cluster.members[index].sealedFailoverStatus, cluster.members[index].position) = (.init(), LSN(100))
        }
        let all = cluster
        func told(_ change: @escaping (inout StatusSnapshot) -> Void) async throws -> JSON? {
            var found: JSON?
            let snapshot = StatusSnapshot.primary { snapshot in
                snapshot.cluster = all
                snapshot.settings.synchronousMode = .quorum
                change(&snapshot)
            }
            try await withAPI(snapshot) { api in
                found = try JSON.parse(try await api.send(.get, "/why").body)["sealed_failover"]
            }
            return found
        }
        #expect(try await told { _ in } == ["possible": true, "obstacle": .null])
        let tagged = try await told { snapshot in
            for index in 1...2 { snapshot.cluster?.members[index].tags.values["nofailover"] = true }
        }
        #expect(tagged?["obstacle"] == "no replica would win the election")
        let patroni = try await told { $0.cluster?.members[2].sealedFailoverStatus = nil }
        #expect(patroni?["possible"] == false)
        #expect(patroni?["obstacle"]?.string?.hasPrefix("p2 does not support sealed failover") == true)
        #expect(try await told { $0.settings.allowsSealedFailover = false }?["obstacle"] == "sealed_failover is off")
        #expect(try await told { $0.settings.synchronousMode = .off } == nil)
    }

    @Test func `the page for a handover lists the slots, and omits the checks, which can wait for a lagging replica`()
        async throws
    {
        try await withAPI(.primary { $0.diagnosticConditions.failoverSlots = ["cdc"] }) { api in
            api.backend.change { $0.health.problems = [ClusterProblem(.replicationStalled, message: "", advice: "")] }
            for (path, count) in [("/why", 1), ("/why?handover", 0)] {
                let page = try JSON.parse(try await api.send(.get, path).body)
                #expect(page["failover_slots"] == ["cdc"])
                #expect(MemberHealth(page: page)?.problems.count == count)
            }
        }
    }

    /// `reinit --wait` reads it.
    @Test func `the last task that failed is told, with its reason`() async throws {
        var log = try Self.log()
        let at = WallTime(secondsSince1970: 1_795_262_500)
        let job = Job.reinitialize(from: .leader("p2"))
        log.record(FlightEntry(at: at, member: "p1", event: .jobEnded(job, .failed("no room"), took: .seconds(1))))
        log.record(FlightEntry(at: at, member: "p1", event: .jobEnded(.promote, .succeeded, took: .seconds(1))))
        let noted = log
        try await withAPI(.replica()) { api in
            api.backend.change { $0.flight = noted }
            let page = try JSON.parse(try await api.send(.get, "/why").body)
            #expect(page["last_failure"]?["task"] == "reinitialize")
            #expect(page["last_failure"]?["why"] == "no room")
        }
    }

    @Test(arguments: [("/why?text", nil), ("/why?text=1", nil), ("/why", "text/plain")] as [(String, String?)])
    func `people get lines`(_ path: String, _ accept: String?) async throws {
        let log = try Self.log()
        try await withAPI(.replica()) { api in
            api.backend.change { $0.flight = log }
            let answer = try await api.send(.get, path, headers: accept.map { [("Accept", $0)] } ?? [])
            #expect(answer.status == 200)
            #expect(answer.text.hasPrefix("p1 is now following p2 instead of p0 ("))
            #expect(answer.text.contains("p2 holds the leader lock\n"))
        }
    }

    @Test func `while nobody leads, everybody's obstacle is on the page`() throws {
        var log = FlightLog()
        let report = ElectionReport(
            me: "p1", formerLeader: "p0",
            candidates: [
                .init("p0", .unreachable), .init("p1", .behindOtherMember("p2", ByteCount(8))), .init("p2", nil),
            ])
        _ = log.updateElection(report)
        let page = WhyPage(snapshot: .replica(), flightLog: log, now: WallTime(secondsSince1970: 0))
        #expect(
            page.json["nobody_leads"]?["members"] == [
                ["name": "p0", "obstacle": "unreachable", "text": "p0 is not responding"],
                ["name": "p1", "obstacle": "behind", "text": "p1 is 8 B behind p2"],
                ["name": "p2", "obstacle": .null, "text": "p2 is eligible for promotion"],
            ])
        #expect(
            page.text(zone: { _ in 0 }).hasPrefix(
                "the cluster has no leader (previous leader: p0): p0 is not responding; "))
    }

    @Test func `nothing has happened yet`() {
        let page = WhyPage(snapshot: .replica(), flightLog: FlightLog(), now: WallTime(secondsSince1970: 0))
        #expect(page.json["last_change"] == .null)
        #expect(page.text(zone: { _ in 0 }) == "The state of p1 has not changed since its agent started.\n")
    }
}
