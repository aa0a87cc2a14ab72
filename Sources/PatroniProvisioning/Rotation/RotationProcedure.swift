// Drives all nodes through the steps of a rotation. The nodes store their own progress, so a repeated command resumes.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniPlatform
import PatroniSupport

struct RotationProcedure: Sendable {
    /// How long a failing step is retried. The time is sufficient for a failover.
    private static let stepTimeout = Duration.seconds(90)

    let host: Host
    let node: NodeRecord
    let plan: RotationPlan
    let secrets: RotationSecrets
    var allowsEtcdOutage = false

    /// Performs `steps` on all participants. If no node has passed staging when an error occurs, the rotation is
    /// withdrawn.
    func run(_ steps: [RotationStep], under claim: OperationClaim) async throws(NodeError) {
        try await updateRecord { record in
            (record.inProgress, record.participants) = (secrets.kind.rawValue, plan.participants.map(\.name))
        }
        var isPastStaging = try RotationState.read(host.layout)?.completed ?? .stage > .stage || secrets.isReversal
        var (deadline, shown) = (host.time.now + .seconds(30), RotationDecision.done)
        var lastError: NodeError?
        while true {
            do throws(NodeError) {
                let (statuses, progress) = try await queryProgress()
                isPastStaging = isPastStaging || progress.contains(where: \.isPastStaging)
                // Only a command that has not started yields, so that a second command cannot interrupt the first.
                if shown == .done,
                    let other = statuses.first(where: { $0.key != node.name && $0.value.isCommandRunning })
                {
                    isPastStaging = true
                    throw NodeError(
                        "\"patroni rotate\" is running on \(other.key)\nHINT: Wait for that process, or terminate it if it is suspended.",
                        isPermanent: true)
                }
                let decision = RotationDecision(rotationID: secrets.id, steps: steps, nodes: progress)
                switch decision {
                case .done: return
                case .resumeOther(let name):
                    throw NodeError(
                        "an earlier rotation has not finished on \(name)\nHINT: Resume it on that node.",
                        isPermanent: true)
                case .perform(let step, let names):
                    let summary = secrets.isReversal ? step.reversalSummary : step.summary
                    try await claim.require(summary, phase: isPastStaging ? .committed : nil)
                    if decision != shown {
                        host.printLine("starting on \(names.joined(separator: ", ")): \(summary)")
                        (deadline, shown) = (host.time.now + Self.stepTimeout, decision)
                    }
                    isPastStaging = isPastStaging || step > .stage
                    try await send(step, to: names, statuses: statuses)
                }
            } catch {
                if error.isPermanent || host.time.now >= deadline {
                    throw await explain(error, withdrawing: !isPastStaging)
                }
                // Errors are normal until the nodes have started to listen.
                if shown != .done, error != lastError {
                    host.printLine("retrying: \(error.description.prefix { !$0.isNewline })")
                }
                lastError = error
                await host.time.sleep(until: host.time.now + .seconds(1))
            }
        }
    }

    /// Withdraws the rotation unless a node has changed its credentials, and returns whether it did.
    func withdrawIfUnused() async throws(NodeError) -> Bool {
        // No node passes staging before every node has stored the secrets.
        if try RotationState.read(host.layout) != nil {
            let progress = try await retrying(within: .seconds(30)) { () throws(NodeError) in
                try await queryProgress().1
            }
            if progress.contains(where: \.isPastStaging) { return false }
        }
        try await withdraw()
        return true
    }

    private func queryProgress() async throws(NodeError) -> ([String: RotationStatus], [RotationProgress]) {
        let statuses = try await send(nil, to: plan.participants.map(\.name), statuses: [:])
        let progress = plan.participants.map {
            RotationProgress(
                node: $0.name, isWitness: $0.isWitness, rotationID: statuses[$0.name]?.rotationID,
                completed: statuses[$0.name]?.completed)
        }
        return (statuses, progress)
    }

    /// Records in the DCS that the old credentials are retired. The nodes then delete their stored secrets and stop
    /// listening. Returns the nodes that have not done so yet.
    func commit() async throws(NodeError) -> [String] {
        try await updateRecord { record in
            record.skipped = Set(record.skipped + (secrets.isReversal ? [] : plan.skipped)).subtracting(
                plan.participants.map(\.name)
            ).sorted()
            (record.inProgress, record.participants) = (nil, [])
            record.retired += [secrets.id, secrets.replaces].filter { !record.retired.contains($0) }
        }
        return await waitForNodesToFinish()
    }

    /// Returns when the port of the join service is free again, so that `patroni token` can follow.
    private func withdraw() async throws(NodeError) {
        try await updateRecord { ($0.inProgress, $0.participants) = (nil, []) }
        _ = await waitForNodesToFinish()
    }

    private func waitForNodesToFinish() async -> [String] {
        var unfinished = plan.participants
        try? await retrying(within: .seconds(30)) { () throws(NodeError) in
            for node in unfinished
            where await !SetupPreflight.isListening(host.layout.ports.joinService, at: node.address) {
                unfinished.removeAll { $0 == node }
            }
            if !unfinished.isEmpty { throw NodeError("not all nodes have finished") }
        }
        return unfinished.map(\.name)
    }

    private func explain(_ error: NodeError, withdrawing: Bool) async -> NodeError {
        if withdrawing, (try? await withdraw()) != nil {
            return NodeError("\(error)\nNo password or certificate was changed.")
        }
        let advice =
            secrets.isReversal
            ? "The rotation has not been cancelled yet. Run the command again."
            : "The rotation has not finished. To resume it, run \(secrets.kind.command) again. To cancel it, add --abort."
        return NodeError("\(error)\n\(advice)")
    }

    private func updateRecord(_ change: (inout RotationRecord) -> Void) async throws(NodeError) {
        try await retrying(within: .seconds(30)) { () throws(NodeError) in
            try await LocalMember(host).updateRotationRecord(change)
        }
    }

    /// Sends a request to the nodes concurrently, and returns their statuses.
    @discardableResult
    private func send(_ step: RotationStep?, to names: [String], statuses: [String: RotationStatus])
        async throws(NodeError) -> [String: RotationStatus]
    {
        var requests: [(RotationPlan.Node, RotationRequest)] = []
        for recipient in plan.participants where names.contains(recipient.name) {
            requests.append((recipient, try await request(step, for: recipient, statuses: statuses)))
        }
        let client = RotationClient(host: host)
        let results = await withTaskGroup(of: (String, Result<RotationStatus, NodeError>).self) { group in
            for (recipient, request) in requests {
                group.addTask {
                    (
                        recipient.name,
                        await Result.of { () async throws(NodeError) in try await client.send(request, to: recipient) }
                    )
                }
            }
            return await group.reduce(into: []) { $0.append($1) }
        }
        var responses: [String: RotationStatus] = [:]
        for (name, result) in results.sorted(by: { $0.0 < $1.0 }) { responses[name] = try result.get() }
        return responses
    }

    private func request(_ step: RotationStep?, for recipient: RotationPlan.Node, statuses: [String: RotationStatus])
        async throws(NodeError) -> RotationRequest
    {
        var request = RotationRequest(
            recipient: recipient.name, rotationID: secrets.id, step: step, participants: plan.participants.map(\.name),
            skipped: plan.skipped, addresses: statuses.values.flatMap(\.addresses), allowsEtcdOutage: allowsEtcdOutage)
        // For a reversal, each node derives the secrets from those that it has stored.
        if step == .stage, !secrets.isReversal {
            request.secrets = secrets
            if recipient.isWitness { request.secrets?.caKey = nil }
        }
        if step == .replaceCertificates, recipient.isWitness, let status = statuses[recipient.name] {
            request.witnessCertificate = try await CertificateAuthority(host: host).sign(
                status.witnessRequest ?? "",
                for: try CertificateSubject(name: recipient.name, address: recipient.address),
                expiringNoEarlierThan: WallTime(secondsSince1970: status.certificateExpirySeconds))
        }
        return request
    }
}
