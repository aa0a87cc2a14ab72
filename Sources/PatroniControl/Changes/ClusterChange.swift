// The executor of the commands that change a cluster through the members' REST APIs.
//
// Such a command has two phases. Planning reads the cluster, questions the operator and changes nothing. Its result is
// a `ClusterChange`, which the executor then offers to one member after another.

import Logging
import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

protocol ChangeCommand: ControlCommand {
    /// Returns the change that the operator has confirmed, or nil if the command has nothing left to do.
    func plan(_ session: ControlSession) async throws(ControlError) -> (any ClusterChange)?
}

extension ChangeCommand {
    func execute(_ session: ControlSession) async throws(ControlError) { try await planAndApply(session) }

    func planAndApply(_ session: ControlSession) async throws(ControlError) {
        guard var change = try await plan(session) else { return }
        for member in change.recipients {
            var step = try await change.firstStep(for: member, session)
            while case .send(let request) = step {
                let response: HTTPClientResponse
                do throws(HTTPFailure) {
                    response = try await session.send(
                        request.method, request.endpoint, to: member, body: request.body, within: request.timeout)
                } catch {
                    try change.handle(error, from: member, session)
                    break
                }
                step = try await change.step(
                    after: Reply(member: member, request: request, response: response), session)
            }
            if case .report(let line) = step { session.terminal.printLine(line) }
            if case .finish = step { return }
        }
        try await change.conclude(session)
    }
}

/// A confirmed change, which determines the executor's next step from each member's replies.
protocol ClusterChange {
    /// The members to contact, in order.
    var recipients: [Member] { get }
    mutating func firstStep(for member: Member, _ session: ControlSession) async throws(ControlError) -> ChangeStep
    mutating func step(after reply: Reply, _ session: ControlSession) async throws(ControlError) -> ChangeStep
    /// Reports that a member did not respond. Unless this method throws, the executor continues with the next member.
    /// By default, the command fails.
    func handle(_ failure: HTTPFailure, from member: Member, _ session: ControlSession) throws(ControlError)
    /// Runs after the last recipient, unless a step was ``ChangeStep/finish``.
    func conclude(_ session: ControlSession) async throws(ControlError)
}

extension ClusterChange {
    func handle(_ failure: HTTPFailure, from member: Member, _ session: ControlSession) throws(ControlError) {
        throw .failed("Member \(member.name) is not accessible: \(failure)")
    }

    func conclude(_ session: ControlSession) async throws(ControlError) {}
}

/// A change that has no state, and that requires a response from every recipient.
struct MemberAction: ClusterChange {
    let recipients: [Member]
    let first: (Member) -> ChangeStep
    let next: (Reply) -> ChangeStep

    func firstStep(for member: Member, _ session: ControlSession) -> ChangeStep { first(member) }
    func step(after reply: Reply, _ session: ControlSession) -> ChangeStep { next(reply) }
}

enum ChangeStep {
    /// Sends a request to the current member.
    case send(MemberRequest)
    case nextMember
    /// Prints the current member's result, and continues with the next member.
    case report(String)
    /// Ends the command without contacting the remaining members.
    case finish
}

struct MemberRequest {
    var method: HTTPRequest.Method
    var endpoint: String
    var body: JSONObject?
    var timeout = Duration.seconds(30)

    static let cancelRestart = Self(method: .delete, endpoint: "restart")
}

/// A member's response to a request. A refusal is printed, but does not by itself fail the command (CTL-117).
struct Reply {
    let member: Member
    let request: MemberRequest
    let response: HTTPClientResponse

    var status: Int { response.status }
    var text: String { response.text }
    var isRefusal: Bool { status >= 400 }
    var details: String { "status code=\(status), (\(text))" }

    func failureLine(for action: String) -> String { "Failed: \(action) for member \(member.name), \(details)" }

    func resultLine(for action: String) -> String {
        isRefusal ? failureLine(for: action) : "Success: \(action) for member \(member.name)"
    }
}

extension ControlSession {
    /// Prints a line that starts with the current time (CTL-119).
    func printTimestamped(_ text: String, digits: Int = 5) {
        terminal.printLine("\(LocalTime.timestamp(now, digits: digits)) \(text)")
    }

    func warnAboutUnreachable(_ member: Member, _ failure: HTTPFailure) {
        logger.warning("\(failure)")
        logger.warning("Member \(member.name) is not accessible")
    }

    /// Writes or clears the `failover` key directly, because no member's REST API has done it.
    func writeFailoverKey(
        _ request: FailoverRequest?, ifVersion version: KeyVersion?, in view: ClusterView, notice: String
    ) async throws(ControlError) {
        logger.warning("Failing over to DCS")
        printTimestamped(notice)
        let dcs = try dcsClient(scope: view.scope, group: view.groupSelection.group)
        try requireSuccessfulDCSWrite(await dcs.writeFailover(request, ifVersion: version, by: deadline()))
    }

    /// Throws unless the write is known to have succeeded.
    func requireSuccessfulDCSWrite(_ outcome: WriteOutcome) throws(ControlError) {
        switch outcome {
        case .written: return
        case .conflict: throw .failed("could not write to the DCS: another client changed the same key concurrently")
        case .unknown(let failure): throw .failed(failure.explanation)
        }
    }

    /// Reads the cluster now and then after every `interval`, and returns the first view that satisfies `isFinal`.
    func poll(
        _ view: ClusterView, every interval: Duration = .seconds(1),
        until isFinal: (ClusterView) async throws(ControlError) -> Bool
    ) async throws(ControlError) -> ClusterView {
        while true {
            let current = try await refresh(view)
            if try await isFinal(current) { return current }
            await time.sleep(until: deadline(interval))
        }
    }
}
