// The other members of a cluster of model servers.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

@testable import PatroniLoop
@testable import PatroniPostgres

/// Asks the model servers, as the REST API would.
struct ModelPeers: PeerClient {
    let world: World
    func status(of members: [Member], by deadline: Moment) async -> [PeerStatus] {
        var found: [PeerStatus] = []
        for member in members {
            let answer = world.agent(member.name) == nil ? nil : await world[member.name]?.answer
            found.append(PeerStatus(name: member.name, response: answer))
        }
        return found
    }
    func probe(_ probe: MemberProbe, on member: Member, by deadline: Moment) async -> MemberProbe.Result? {
        guard let agent = world.agent(member.name) else { return nil }
        return await AgentBackend(agent: agent).run(probe)
    }
    func isAlive(_ member: Member, by deadline: Moment) async -> Bool { world[member.name] != nil }
    func membersReaching(_ leader: MemberName, among members: [Member], by deadline: Moment) async -> [MemberName] {
        var found: [MemberName] = []
        for member in members where await world.agent(member.name)?.responsiveLeader == leader {
            found.append(member.name)
        }
        return found
    }
    func send(_ heartbeat: HeartbeatMessage, to member: Member, by deadline: Moment) async -> HeartbeatResponse? {
        await world.agent(member.name)?.handle(heartbeat)
    }
    func announceStepDown(of leader: MemberName, leaseID: String, to members: [Member], by deadline: Moment) async {}
    func fetchJSON(_ path: String, from member: Member, by deadline: Moment) async -> JSON? { nil }
    func send(_ notice: CitusWorkerNotification, to coordinator: Member, by deadline: Moment) async -> Bool {
        // The promotion does not wait for its notice.
        let kind = notice.kind == .beforePromote ? nil : await world[notice.leader]?.kind
        let state = kind == .primary ? ", a primary" : ""
        world.hear("\(notice.kind.rawValue) \(notice.leader)\(state)")
        return true
    }
    func requestFailsafeConsent(
        _ notice: FailsafeRequest, to circle: [MemberName: String], by deadline: Moment
    ) async -> [FailsafeReply] {
        var replies: [FailsafeReply] = []
        for name in circle.keys.sorted() {
            var answer = FailsafeReply.Response.unreachable("no connection")
            if let agent = world.agent(name) {
                switch await agent.handleFailsafe(notice) {
                case .accepted(let position, for: let time): answer = .accepted(position, for: time)
                case .refused(let refusal): answer = .refused(refusal.text)
                }
            }
            replies.append(FailsafeReply(name: name, response: answer))
        }
        return replies
    }
}
