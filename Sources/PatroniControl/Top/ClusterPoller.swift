// Polls the state of a cluster by reading the DCS and then querying every member.

import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct ClusterPoller {
    private let session: ControlSession
    private let group: Int?
    private let freshness: Freshness
    private(set) var facts: ClusterFacts
    /// Each member's last response to `GET /why`, or the reason why there is none.
    private(set) var whyResponses: [MemberName: WhyReport.Response] = [:]
    private var absentMembers = AbsentMemberTracker()
    /// When `GET /why` was last fetched, with the leader and timeline at that time. The responses are large, so they
    /// are fetched again only after 5 seconds or when the leader or timeline changes.
    private var lastWhyFetch: (at: Moment, leader: MemberName?, timeline: Timeline?)?

    init(_ scope: String, _ group: Int?, _ session: ControlSession, freshness: Freshness = .current) {
        self.freshness = freshness
        self.session = session
        self.group = group
        facts = ClusterFacts(scope: scope, cluster: Cluster(), settings: Cluster().settings, observedAt: session.now)
    }

    /// Reads the DCS. If it is unreachable, the last cluster state is kept.
    mutating func readDCS(within limit: Duration = .seconds(3)) async throws(ControlError) {
        let dcs = try session.dcsClient(scope: facts.scope, group: group)
        do throws(DCSError) {
            let cluster = try await dcs.readCluster(by: session.deadline(limit))
            await session.printHintIfMemberName(facts.scope, read: cluster, group: group)
            absentMembers.update(with: cluster, cluster.settings, at: session.now)
            facts.absentSince = absentMembers.absentSince
            (facts.cluster, facts.settings) = (cluster, cluster.settings)
            facts.dcsError = nil
        } catch {
            facts.dcsError = error.explanation
        }
        facts.observedAt = session.now
    }

    /// Queries all members concurrently. A member that does not respond in time is marked as unreachable.
    mutating func queryMembers() async {
        if facts.cluster.members.isEmpty, facts.dcsError != nil { await discoverMembersWithoutDCS() }
        let everybody = absentMembers.allMembers.isEmpty ? facts.cluster.members : absentMembers.allMembers
        let members = everybody.filter { $0.apiURL != nil }
        let fetchesWhy = needsWhyFetch
        if fetchesWhy { lastWhyFetch = (session.time.now, facts.cluster.leaderName, facts.cluster.timeline) }
        let (session, known, leader, freshness) = (session, facts.responses, facts.cluster.leaderName, freshness)
        let all = await members.queryAll {
            await Self.query(
                $0, fetchesWhy: fetchesWhy, isLeader: $0.name == leader, previousResponse: known[$0.name], freshness,
                session)
        }
        facts.responses = all.mapValues(\.answer)
        whyResponses.merge(all.compactMapValues(\.account)) { $1 }
        facts.observedAt = session.now
        if facts.dcsError != nil {
            facts.cluster = facts.cluster.updated(with: facts.responses)
        }
        facts.lease = lastKnownLeaderLease
    }

    // MARK: Discovery without the DCS

    /// Gets the member list from the agent on this host, for use when the DCS is unreachable. If that agent is the
    /// original Patroni, the list is available only in failsafe mode.
    private mutating func discoverMembersWithoutDCS() async {
        guard let own = session.configuration.localMember else { return }
        facts.cluster.members = [own]
        let remembered = await session.fetchWhyResponse(from: own).responseBody?["remembered"]
        if let settings = remembered?["settings"]?.object {
            facts.cluster.configuration = StoredConfiguration(values: settings, version: KeyVersion(""))
            facts.settings = facts.cluster.settings
        }
        var urls = remembered?["members"]?.object
        if urls == nil, let answer = try? await session.send(.get, "failsafe", to: own, within: .seconds(3)),
            answer.isSuccess
        {
            urls = answer.json?.object
        }
        guard let others = urls, !others.isEmpty else { return }
        facts.cluster.members = others.pairs.map { name, url in
            var member = Member(name: MemberName(name))
            member.apiURL = url.string
            return member
        }.sorted { $0.name < $1.name }
    }

    private var needsWhyFetch: Bool {
        guard let lastWhyFetch, session.time.now - lastWhyFetch.at < .seconds(5) else { return true }
        return lastWhyFetch.leader != facts.cluster.leaderName || lastWhyFetch.timeline != facts.cluster.timeline
    }

    private static func query(
        _ member: Member, fetchesWhy: Bool, isLeader: Bool, previousResponse known: MemberResponse?,
        _ freshness: Freshness, _ session: ControlSession
    ) async -> (answer: MemberResponse, account: WhyReport.Response?) {
        var answer = MemberResponse(
            status: .unreachable(""), whyResponse: known?.whyResponse, clockAhead: known?.clockAhead ?? .zero)
        do throws(HTTPFailure) {
            let page = try await session.send(.get, freshness.endpoint("patroni"), to: member, within: .seconds(3))
            guard let json = page.json, json.object != nil else {
                answer.status = .unreachable("the response is not a JSON object")
                return (answer, nil)
            }
            (answer.status, answer.receivedAt) = (.reachable(json), session.now)
        } catch {
            answer.status = .unreachable("\(error)")
            return (answer, WhyReport.Response(member: member.name, kind: .unreachable("\(error)")))
        }
        // The write comes first, so that the checks for `GET /why` show whether it reaches the replicas.
        if isLeader || answer.acceptsWrites {
            answer.writeReport = WriteReport(
                json: await session.fetchJSON(freshness.endpoint("writes"), from: member, within: .seconds(6)))
        }
        let account = fetchesWhy ? await session.fetchWhyResponse(from: member, freshness) : nil
        if let account {
            answer.whyResponse = account.responseBody
            answer.clockAhead = account.memberClockAhead(of: session.now) ?? answer.clockAhead
        }
        return (answer, account)
    }

    /// The leader's lease. If the leader is unreachable, this is the last known lease.
    private var lastKnownLeaderLease: ObservedLeaderLease? {
        guard let leader = facts.cluster.leaderName else { return nil }
        let ttl = facts.settings.ttl
        if let seen = facts.responses[leader]?.dcsLastSeen {
            return ObservedLeaderLease(holder: leader, expiresAt: seen + ttl, ttl: ttl)
        }
        return facts.lease?.holder == leader ? facts.lease : nil
    }
}
