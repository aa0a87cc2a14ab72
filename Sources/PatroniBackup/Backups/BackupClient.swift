// Calls the backup routes of a member's REST API, for `patronictl backup` and `patroni init`.

import PatroniClusterModel
import PatroniHTTP
import PatroniMembers
import PatroniPlatform
import PatroniPorts
import PatroniSupport

package struct BackupClient: Sendable {
    private let client: MemberClient
    private let member: Member
    private let time = SystemClock()

    package init(_ client: MemberClient, of member: Member) { (self.client, self.member) = (client, member) }

    /// Throws unless the member can use the settings.
    package func check(_ proposal: StanzaProposal) async throws(BackupError) -> MemberBackupCheck {
        try Self.decode(try await send(.check, proposal.json))
    }

    package func createStanza(_ proposal: StanzaProposal) async throws(BackupError) {
        _ = try await send(.createStanza, proposal.json)
    }

    package func list() async throws(BackupError) -> JSON { try await send(.list, within: PgBackRest.listingTimeout) }

    /// Starts a backup on the leader after any running backup, and reports its progress until it has finished.
    /// The backup continues if this process exits.
    package func backUp(_ request: BackupJob.Request, report: (String) -> Void) async throws(BackupError) {
        var (job, wasRunning) = try await runJob(request, report: report)
        while !job.fulfills(request, startedBeforeRequest: wasRunning) {
            report("Starting another backup.")
            (job, wasRunning) = (try await runJob(request, report: report).job, false)
        }
        report("Backup \(job.label ?? "") is \(job.type == nil ? "already in the repository" : "complete").")
    }

    /// Starts a job or joins the current one, and returns it when it has succeeded.
    private func runJob(_ request: BackupJob.Request, report: (String) -> Void) async throws(BackupError)
        -> (job: BackupJob, wasRunning: Bool)
    {
        var job: BackupJob = try Self.decode(try await send(.start, ["type": .string(request.rawValue)]))
        let wasRunning = job.state == .running
        if wasRunning { report("A backup is already running on \(member.name). Waiting for it to finish.") }
        var (reported, lastResponse): (Int?, Moment) = (nil, time.now)
        while !job.isFinished {
            if let type = job.type, reported.map({ job.percentage >= $0 + 10 }) ?? true {
                report(
                    "Taking a \(type == "diff" ? "differential" : type) backup of \(member.name): \(job.percentage)%")
                reported = job.percentage
            }
            await time.sleep(until: time.now + .milliseconds(500))
            guard let response = try? await send(.job, within: .seconds(10)) else {
                if time.now - lastResponse < .seconds(30) { continue }
                throw Self.interruption("\(member.name) is not responding")
            }
            guard let next: BackupJob = try? Self.decode(response), next.id == job.id else {
                throw Self.interruption("the agent on \(member.name) was restarted, or has started another backup")
            }
            (job, lastResponse) = (next, time.now)
        }
        if let error = job.error { throw BackupError("could not take a backup of \(member.name): \(error)") }
        return (job, wasRunning)
    }

    private static func interruption(_ reason: String) -> BackupError {
        BackupError(
            "could not follow the backup: \(reason)",
            hint: "Run \"patronictl backup list\". If the backup is missing, run the command again.")
    }

    private static func decode<Value: Decodable>(_ json: JSON) throws(BackupError) -> Value {
        guard let value = try? json.decoded(Value.self) else {
            throw BackupError("could not parse the agent's response")
        }
        return value
    }

    private func send(
        _ operation: BackupOperation, _ body: JSONObject? = nil, within limit: Duration = .seconds(400)
    ) async throws(BackupError) -> JSON {
        let response: HTTPClientResponse
        do throws(HTTPFailure) {
            response = try await client.send(
                body == nil ? .get : .post, to: member, "backup/\(operation.rawValue)", body: body, by: time.now + limit
            )
        } catch { throw BackupError("could not query member \"\(member.name)\": \(error)") }
        if let result = response.json?["result"] { return result }
        if let error = response.json?["error"]?.string { throw BackupError("on \(member.name): \(error)") }
        if [401, 403, 421].contains(response.status) {
            throw BackupError(
                "member \"\(member.name)\" rejected the request: \(response.text.prefix(200))",
                hint: "Check the REST API credentials in \"ctl.authentication\".")
        }
        throw BackupError(
            "member \"\(member.name)\" does not support backups: it runs Patroni or an older version of patroni-swift",
            hint: "Upgrade its agent first.")
    }
}
