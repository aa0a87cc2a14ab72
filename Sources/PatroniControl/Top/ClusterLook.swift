// Looks at the cluster again and again: at the store, and then at every member.

import PatroniConfiguration
import PatroniCore
import PatroniHTTP
import PatroniPlatform
import PatroniPorts

struct ClusterLook {
    private let session: ControlSession
    private let group: Int?
    private(set) var picture: ClusterPicture
    private var missed = MissedMembers()
    /// When the members' stories were last read, and for which leader and timeline: stories are long, and change only
    /// with these.
    private var told: (at: Moment, leader: MemberName?, timeline: Timeline?)?

    init(_ scope: String, _ group: Int?, _ session: ControlSession) {
        self.session = session
        self.group = group
        picture = ClusterPicture(view: ClusterView(scope: scope, cluster: Cluster()), at: session.now)
    }

    /// When the store doesn't answer, the last cluster stays in place.
    mutating func readStore(within limit: Duration = .seconds(3)) async throws(ControlError) {
        let store = try session.store(picture.view.scope, group)
        do throws(StoreFailure) {
            let cluster = try await store.readCluster(by: session.deadline(limit))
            missed.look(at: cluster, session.now)
            picture.gone = missed.gone
            picture.view.cluster = cluster
            picture.storeTrouble = nil
        } catch {
            picture.storeTrouble = error.explanation
        }
        picture.at = session.now
    }

    /// Asks all members at once; a member that doesn't answer in time counts as silent.
    mutating func askMembers() async {
        if picture.view.cluster.members.isEmpty, picture.storeTrouble != nil { await findMembers() }
        let everybody = missed.everybody.isEmpty ? picture.view.cluster.members : missed.everybody
        let members = everybody.filter { $0.apiURL != nil }
        let asksWhy = needsStories
        if asksWhy { told = (session.time.now, picture.view.leaderName, picture.view.cluster.timeline) }
        let (session, known, leader) = (session, picture.answers, picture.view.leaderName)
        let all = await withTaskGroup(of: (MemberAnswer, WhyReport.Answer?, MemberName).self) { group in
            for member in members {
                group.addTask {
                    let (answer, account) = await Self.ask(
                        member, asksWhy, member.name == leader, known[member.name], session)
                    return (answer, account, member.name)
                }
            }
            return await group.reduce(into: []) { $0.append($1) }
        }
        picture.answers = Dictionary(all.map { ($0.2, $0.0) }) { $1 }
        for case (_, let account?, let name) in all { picture.accounts[name] = account }
        picture.at = session.now
        if picture.storeTrouble != nil {
            picture.view.cluster = picture.view.cluster.asTold(by: picture.answers)
        }
        picture.lease = lease
    }

    // MARK: without the store

    /// The member on this machine remembers the others; Patroni only those of failsafe mode.
    private mutating func findMembers() async {
        guard let own = session.configuration.ownMember else { return }
        picture.view.cluster.members = [own]
        let remembered = await session.why(own).page?["remembered"]
        if let settings = remembered?["settings"]?.object {
            picture.view.cluster.configuration = StoredConfiguration(values: settings, version: KeyVersion(""))
        }
        var urls = remembered?["members"]?.object
        if urls == nil, let answer = try? await session.send(.get, "failsafe", to: own, within: .seconds(3)),
            answer.isSuccess
        {
            urls = answer.json?.object
        }
        guard let others = urls, !others.isEmpty else { return }
        picture.view.cluster.members = others.pairs.map { name, url in
            var member = Member(name: MemberName(name))
            member.apiURL = url.string
            return member
        }.sorted { $0.name < $1.name }
    }

    private var needsStories: Bool {
        guard let told, session.time.now - told.at < .seconds(5) else { return true }
        return told.leader != picture.view.leaderName || told.timeline != picture.view.cluster.timeline
    }

    private static func ask(
        _ member: Member, _ asksWhy: Bool, _ leads: Bool, _ known: MemberAnswer?, _ session: ControlSession
    ) async -> (MemberAnswer, WhyReport.Answer?) {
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
        if leads || answer.takesWrites,
            let writes = try? await session.send(.get, "writes", to: member, within: .seconds(6))
        {
            answer.writes = WriteReport(json: writes.json)
        }
        return (answer, account)
    }

    /// A silent leader's lease is the last known one.
    private var lease: LeaseView? {
        guard let leader = picture.view.leaderName else { return nil }
        let ttl = picture.view.settings.ttl
        if let seen = picture.answers[leader]?.storeSeen {
            return LeaseView(holder: leader, ends: seen + ttl, ttl: ttl)
        }
        return picture.lease?.holder == leader ? picture.lease : nil
    }
}
