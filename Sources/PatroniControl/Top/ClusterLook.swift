// Polls the state of a cluster by reading the DCS and then querying every member.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct ClusterLook {
    private let session: ControlSession
    private let group: Int?
    private(set) var facts: ClusterFacts
    /// Each member's last response to `GET /why`, or the reason why there is none.
    private(set) var accounts: [MemberName: WhyReport.Answer] = [:]
    private var missed = MissedMembers()
    /// When `GET /why` was last fetched, and for which leader and timeline. The responses are large, so they are
    /// fetched less often unless one of these changes.
    private var told: (at: Moment, leader: MemberName?, timeline: Timeline?)?

    init(_ scope: String, _ group: Int?, _ session: ControlSession) {
        self.session = session
        self.group = group
        facts = ClusterFacts(scope: scope, cluster: Cluster(), settings: Cluster().settings, at: session.now)
    }

    /// Reads the DCS. If it is unreachable, the last cluster state is kept.
    mutating func readStore(within limit: Duration = .seconds(3)) async throws(ControlError) {
        let store = try session.store(facts.scope, group)
        do throws(StoreFailure) {
            let cluster = try await store.readCluster(by: session.deadline(limit))
            missed.look(at: cluster, session.now)
            facts.gone = missed.gone
            (facts.cluster, facts.settings) = (cluster, cluster.settings)
            facts.storeTrouble = nil
        } catch {
            facts.storeTrouble = error.explanation
        }
        facts.at = session.now
    }

    /// Queries all members concurrently. A member that does not respond in time is marked as unreachable.
    mutating func askMembers() async {
        if facts.cluster.members.isEmpty, facts.storeTrouble != nil { await findMembers() }
        let everybody = missed.everybody.isEmpty ? facts.cluster.members : missed.everybody
        let members = everybody.filter { $0.apiURL != nil }
        let asksWhy = needsStories
        if asksWhy { told = (session.time.now, facts.cluster.leaderName, facts.cluster.timeline) }
        let (session, known, leader) = (session, facts.answers, facts.cluster.leaderName)
        let all = await members.askAll { await Self.ask($0, asksWhy, $0.name == leader, known[$0.name], session) }
        facts.answers = all.mapValues(\.answer)
        accounts.merge(all.compactMapValues(\.account)) { $1 }
        facts.at = session.now
        if facts.storeTrouble != nil {
            facts.cluster = facts.cluster.asTold(by: facts.answers)
        }
        facts.lease = lease
    }

    // MARK: Discovery without the DCS

    /// Gets the member list from the member on this host. Patroni provides it only in failsafe mode.
    private mutating func findMembers() async {
        guard let own = session.configuration.ownMember else { return }
        facts.cluster.members = [own]
        let remembered = await session.why(own).page?["remembered"]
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

    private var needsStories: Bool {
        guard let told, session.time.now - told.at < .seconds(5) else { return true }
        return told.leader != facts.cluster.leaderName || told.timeline != facts.cluster.timeline
    }

    private static func ask(
        _ member: Member, _ asksWhy: Bool, _ leads: Bool, _ known: MemberAnswer?, _ session: ControlSession
    ) async -> (answer: MemberAnswer, account: WhyReport.Answer?) {
        var answer = MemberAnswer(status: .silent(""), why: known?.why, clockAhead: known?.clockAhead ?? .zero)
        do throws(HTTPFailure) {
            let page = try await session.send(.get, "patroni", to: member, within: .seconds(3))
            guard let json = page.json, json.object != nil else {
                answer.status = .silent("its answer is no JSON object")
                return (answer, nil)
            }
            answer.status = .page(json)
        } catch {
            answer.status = .silent("\(error)")
            return (answer, WhyReport.Answer(member: member.name, kind: .unreachable("\(error)")))
        }
        let account = asksWhy ? await session.why(member) : nil
        if let account {
            answer.why = account.page
            answer.clockAhead = account.clockAhead(of: session.now) ?? answer.clockAhead
        }
        if leads || answer.takesWrites {
            answer.writes = WriteReport(json: await session.page("writes", of: member, within: .seconds(6)))
        }
        return (answer, account)
    }

    /// The leader's lease. If the leader is unreachable, this is the last known lease.
    private var lease: LeaseView? {
        guard let leader = facts.cluster.leaderName else { return nil }
        let ttl = facts.settings.ttl
        if let seen = facts.answers[leader]?.storeSeen {
            return LeaseView(holder: leader, ends: seen + ttl, ttl: ttl)
        }
        return facts.lease?.holder == leader ? facts.lease : nil
    }
}
