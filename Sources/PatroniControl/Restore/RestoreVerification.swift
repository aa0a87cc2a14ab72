// `patronictl restore --verify`, `--copy` and `--delete-copy`: has one member recover a backup next to its data.

import PatroniBackup
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct RestoreVerification {
    /// Nil stands for the existing copy, or in a test for the end of the archive.
    let request: RestoreRequest?
    let keepsCopy: Bool
    /// The member that runs the verification, or nil to prefer a replica.
    let memberName: String?

    /// How long the member is allowed to be unreachable. It cancels the verification after the same time.
    private static let responseTimeout = Duration.seconds(60)

    /// Fails the command unless the recovered data could be started and queried.
    func run(in view: ClusterView, _ session: ControlSession) async throws(ControlError) {
        let member = try await chooseMember(in: view.cluster, session)
        let request = request ?? (keepsCopy ? nil : RestoreRequest(to: .latest))
        var body = JSONObject()
        body["target"] = request?.target.map { .string($0.text) }
        body["timeline"] = request?.timeline.map { .int(Int64($0.rawValue)) }
        body["backup"] = request?.backup.map(JSON.string)
        if keepsCopy { body["copy"] = true }
        let response = try await session.sendOrFail(.post, "verify", to: member, body: body)
        guard response.isSuccess, var status = try? response.json?.decoded(VerificationStatus.self) else {
            let reason =
                response.status == 501
                ? "its agent does not support this command" : "\(response.text.prefix(200)) (HTTP \(response.status))"
            let hint =
                "\nHINT: If it is restoring a copy, run \"patronictl restore --copy\" to monitor it, or cancel it with --delete-copy."
            throw .failed(
                "could not start the verification on \(member.name): \(reason)\(response.status == 409 ? hint : "")")
        }
        let activity = request.map { "\(keepsCopy ? "Restoring a copy" : "Verifying a restore") to \($0)" }
        session.terminal.printLine(
            "\(activity ?? "Starting the existing copy") on \(member.name). The cluster is not changed.")
        var printed = 0
        while true {
            for line in status.progress.dropFirst(printed) {
                session.terminal.printLine("  " + line.withoutControlCharactersKeepingLines)
            }
            printed = status.progress.count
            if status.state != .running { break }
            status = try await nextStatus(of: status.id, from: member, session)
        }
        guard status.state == .succeeded else {
            let reason = (status.error ?? "").withoutControlCharactersKeepingLines
            throw .failed("\(keepsCopy ? "could not provide a copy" : "verification failed"): \(reason)")
        }
        guard keepsCopy else {
            return session.terminal.printLine("Success: the backup was restored, recovered and started.")
        }
        guard let connection = status.connection else {
            throw .failed(
                "the agent on \(member.name) has not kept the copy\nHINT: Upgrade that agent, or choose another member."
            )
        }
        session.terminal.printLine(
            """
            The copy is running. It archives no WAL, and runs no subscriptions and no background workers.
            To connect, run this command on \(member.name) as the agent's operating system user:

                \(connection.withoutControlCharactersKeepingLines)

            To delete the copy, run "patronictl restore --delete-copy".
            """)
    }

    func deleteCopies(in view: ClusterView, skipsPrompt: Bool, _ session: ControlSession) async throws(ControlError) {
        let members = memberName == nil ? view.cluster.members : [try await chooseMember(in: view.cluster, session)]
        if !skipsPrompt {
            try await session.terminal.requireConfirmation(
                "Are you sure you want to stop and delete the restored copy?", else: "Aborted deletion")
        }
        var (failures, count): ([String], Int) = ([], 0)
        for member in members {
            let response = try? await session.send(.delete, "verify", to: member, within: .seconds(3600))
            if let directory = response?.json?["deleted"]?.string {
                session.terminal.printLine("Deleted \"\(directory)\" on \(member.name).")
                count += 1
            } else if response?.isSuccess != true, response?.status != 501 {
                failures.append(
                    "could not delete a copy on \(member.name): \(response?.text.prefix(300) ?? "it is not responding")"
                )
            }
        }
        if !failures.isEmpty { throw .failed(failures.joined(separator: "\n")) }
        if count == 0 { session.terminal.printLine("No copy was found.") }
    }

    private func chooseMember(in cluster: Cluster, _ session: ControlSession) async throws(ControlError) -> Member {
        if let memberName {
            guard let member = cluster.members.first(where: { $0.name.text == memberName }) else {
                throw .failed("\"\(memberName)\" is not a member of the cluster")
            }
            return member
        }
        // A test of the whole archive connects to the primary.
        if !keepsCopy, session.configuration.isSuperuserLocalOnly, let leader = cluster.leaderMember { return leader }
        let members = cluster.membersForVerification
        for member in keepsCopy ? members : []
        where await session.fetchJSON("why", from: member, within: .seconds(3))?["backup"]?["copy"]?.string != nil {
            return member
        }
        // A member that has just failed is still listed. An older agent treats this request as a health check.
        for member in members {
            let response = try? await session.send(.get, "verify", to: member, within: .seconds(5))
            if response?.status == 404 || response?.json?["id"] != nil { return member }
        }
        guard let first = members.first else { throw .failed("the cluster has no members") }
        return first
    }

    private func nextStatus(of id: String, from member: Member, _ session: ControlSession) async throws(ControlError)
        -> VerificationStatus
    {
        let deadline = session.deadline(Self.responseTimeout)
        while session.time.now < deadline {
            await session.time.sleep(until: session.deadline(.milliseconds(500)))
            guard let response = try? await session.send(.get, "verify", to: member, within: .seconds(10)),
                response.isSuccess || response.status == 404
            else { continue }
            if let status = try? response.json?.decoded(VerificationStatus.self), status.id == id { return status }
            throw .failed(
                "\(keepsCopy ? "the recovery" : "verification") was interrupted: the agent on \(member.name) has restarted"
            )
        }
        throw .failed(
            "\(keepsCopy ? "the recovery" : "verification") was interrupted: \(member.name) is not responding")
    }
}
