// The change that `reinit` plans: replacing the data of replicas, and optionally waiting for the result.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct Reinitialization: ClusterChange {
    let recipients: [Member]
    let isForced: Bool
    let method: CloneMethod
    let waits: Bool
    /// The current member's last failure before the request, which must not be mistaken for the request's result.
    private var previousFailure: JSON?
    /// The reinitializations to wait for.
    private var started: [ReinitProgress] = []

    init(recipients: [Member], isForced: Bool, method: CloneMethod, waits: Bool) {
        self.recipients = recipients
        self.isForced = isForced
        self.method = method
        self.waits = waits
    }

    mutating func firstStep(for member: Member, _ session: ControlSession) async -> ChangeStep {
        if waits { previousFailure = await session.lastFailedJob(of: member) }
        return request(cancellingJob: isForced)
    }

    mutating func step(after reply: Reply, _ session: ControlSession) async throws(ControlError) -> ChangeStep {
        session.terminal.printLine(reply.resultLine(for: "reinitialize"))
        guard reply.isRefusal else {
            if waits { started.append(ReinitProgress(member: reply.member, previousFailure: previousFailure)) }
            return .nextMember
        }
        let refusal = ReinitRefusal(body: reply.text, headerValue: reply.response.header(ReinitRefusal.headerName))
        guard !isForced, refusal.isJobInProgress,
            try await session.terminal.confirm("Do you want to cancel it and reinitialize anyway?")
        else { return .nextMember }
        return request(cancellingJob: true)
    }

    func conclude(_ session: ControlSession) async throws(ControlError) {
        var (running, failed) = (started, [Member]())
        var announcedCount = 0
        while !running.isEmpty {
            if running.count != announcedCount {
                session.terminal.printLine("Waiting for reinitialize to complete on: \(running.map(\.member).nameList)")
                announcedCount = running.count
            }
            await session.time.sleep(until: session.deadline(.seconds(2)))
            for var progress in exchange(&running, with: []) {
                switch try await progress.poll(session) {
                case .running: running.append(progress)
                case .done: session.terminal.printLine("Reinitialize is completed on: \(progress.member.name)")
                case .failed(let reason):
                    session.terminal.printLine("Failed: reinitialize for member \(progress.member.name): \(reason)")
                    failed.append(progress.member)
                }
            }
        }
        if failed.isEmpty { return }
        throw .failed(
            """
            could not reinitialize \(failed.nameList)
            HINT: Run "patronictl list" to check the member. If its data has already been removed, the agent retries \
            automatically.
            """)
    }

    private func request(cancellingJob: Bool) -> ChangeStep {
        var body: JSONObject = ["force": .bool(cancellingJob), "from_leader": .bool(method == .baseBackup)]
        if method == .repository { body["from_repository"] = true }
        return .send(MemberRequest(method: .post, endpoint: "reinitialize", body: body, timeout: .seconds(3600)))
    }
}

/// Tracks a running reinitialization through the replica's REST API.
private struct ReinitProgress {
    enum Progress {
        case running, done
        case failed(String)
    }

    let member: Member
    /// The member's last failure that does not end this reinitialization.
    var previousFailure: JSON?
    var consecutiveIdlePollCount = 0
    /// The progress that was printed last.
    var shown: RebuildProgress?
    var shownMethod: String?

    /// Until the copy has begun, the page has the method of the previous rebuild.
    private mutating func printMethod(in page: JSON?, _ session: ControlSession) {
        guard let method = page?["rebuild_method"]?.string, exchange(&shownMethod, with: method) != method else {
            return
        }
        session.terminal.printLine("\(member.name): \(method.withoutControlCharactersKeepingLines)")
    }

    /// Checks the progress of the reinitialization, using both the member's state and its last reported failure. The
    /// state alone might never show a failure, because the member retries a failed clone immediately.
    mutating func poll(_ session: ControlSession) async throws(ControlError) -> Progress {
        let page = await session.fetchJSON("why", from: member, within: .seconds(5))
        // If a restored backup does not start, the member takes a base backup.
        if page?["replaying_backup"] == true { consecutiveIdlePollCount = 0 }
        if FailedJobKind(lastFailure: page?["last_failure"]) == .start,
            page?["replaying_backup"] == true || page?["rebuild"] != nil || shown?.step == .replay
                || shown?.step == .fetchWAL
        {
            previousFailure = page?["last_failure"]
        }
        if let failure = page?["last_failure"], !failure.isNull, failure != previousFailure {
            return .failed(
                "\(failure["task"]?.string ?? "unknown task"): \(failure["why"]?.string ?? "no reason reported")")
        }
        if let rebuild = page?["rebuild"].flatMap(RebuildProgress.init(json:)) {
            printMethod(in: page, session)
            if rebuild.step != shown?.step || rebuild.percentage != shown?.percentage {
                session.terminal.printLine("\(member.name): \(rebuild)")
            }
            shown = rebuild
            return .running
        }
        let answer = try await session.sendOrFail(.get, "patroni", to: member)
        let state = answer.json?["state"]?.string ?? "unknown"
        switch MemberState(rawValue: state) {
        case .running:
            if page?["replaying_backup"] == true { return .running }
            printMethod(in: page, session)
            return .done
        case .creatingReplica, .starting, .restarting:
            consecutiveIdlePollCount = 0
            return .running
        default:
            // Tolerate a few polls in another state, because the member is briefly idle between the steps of a
            // reinitialization.
            consecutiveIdlePollCount += 1
            return consecutiveIdlePollCount < 5 ? .running : .failed("PostgreSQL is in state \"\(state)\"")
        }
    }
}

extension ControlSession {
    /// Returns the member's last failed job, or nil if it reports none. Patroni never reports one.
    fileprivate func lastFailedJob(of member: Member) async -> JSON? {
        guard let answer = try? await send(.get, "why", to: member, within: .seconds(5)), answer.isSuccess,
            let failure = answer.json?["last_failure"], !failure.isNull
        else { return nil }
        return failure
    }
}
