// Reads and writes the plan of a major upgrade in the DCS, and reports its progress.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct UpgradeMonitor {
    let dcs: any DCSClient
    let session: ControlSession

    /// How long the command waits for a stalled step to recover.
    private static let stallTimeout: Duration = .seconds(20)
    /// How long the command waits for writes to resume after the last step.
    private static let resumeTimeout: Duration = .seconds(120)

    /// How long the command waits for the cluster to have a leader after the upgrade's commit point, from which the
    /// upgrade can no longer be rolled back.
    private static let leaderTimeout: Duration = .seconds(60)

    /// The status to show if the cluster has no leader after the upgrade's commit point. It replaces the description of
    /// the current upgrade step.
    static let noLeaderMessage =
        "the upgraded cluster has no leader. Restore the upgraded primary, or follow \"Failures\" in major-upgrade.md"

    func plan() async throws(ControlError) -> MajorUpgrade? {
        do throws(DCSError) { return try await dcs.readLatestCluster(by: session.deadline()).upgrade } catch {
            throw .failed(error.explanation)
        }
    }

    func write(_ plan: MajorUpgrade, over last: MajorUpgrade?) async throws(ControlError) {
        switch await dcs.writeUpgrade(plan, over: last, by: session.deadline()) {
        case .written: return
        case .conflict: throw .failed("the upgrade has just advanced. Check its state with --continue")
        case .unknown(let failure): throw .failed("could not write the plan to the DCS: \(failure.explanation)")
        }
    }

    /// Prints each step until the upgrade ends or stalls. Interrupting the command does not affect the upgrade.
    func follow(_ first: MajorUpgrade) async throws(ControlError) {
        session.terminal.echo("The members continue without this command. Use --continue to watch again.")
        var downtime = WriteDowntime(first)
        var printed: (text: String, at: Moment)?
        var leaderSeen = session.time.now
        while true {
            // The DCS might be unreachable for a while.
            if let cluster = try? await dcs.readLatestCluster(by: session.deadline()) {
                guard let plan = cluster.upgrade else { throw .failed("the plan has been removed from the DCS") }
                if plan.text != printed?.text {
                    session.terminal.echo("\(LocalTime.timeOfDay(session.now))  \(plan.text)")
                    printed = (plan.text, session.time.now)
                }
                if cluster.leader != nil || !plan.isCommitted { leaderSeen = session.time.now }
                if session.time.now - leaderSeen > Self.leaderTimeout { throw .failed(Self.noLeaderMessage) }
                downtime.observe(plan, at: session.time.now)
                if downtime.isOngoing, !plan.blocksWrites, await acceptsWrites(cluster),
                    let text = downtime.end(at: session.time.now)
                {
                    session.terminal.echo(text)
                }
                let waited = session.time.now - (printed?.at ?? session.time.now)
                if plan.step == .open, plan.problem != nil, waited > Self.stallTimeout {
                    throw .failed(
                        "the upgrade is stalled. Correct the cause, and it continues (--continue watches again)")
                }
                if !plan.isInProgress, !downtime.isOngoing || waited > Self.resumeTimeout {
                    return try finish(plan, hasWrites: !downtime.isOngoing)
                }
            }
            await session.time.sleep(until: session.deadline(.milliseconds(250)))
        }
    }

    private func finish(_ plan: MajorUpgrade, hasWrites: Bool) throws(ControlError) {
        printAdvice(plan)
        if !hasWrites { throw .failed("writes have not resumed. Run patronictl why") }
        if plan.step != .done { throw .failed("the cluster keeps its old version") }
        session.terminal.echo(
            "The primary is running PostgreSQL \(plan.targetVersion). Check with patronictl list that every replica is streaming."
        )
    }

    func printAdvice(_ plan: MajorUpgrade) {
        for text in plan.advice ?? [] { session.terminal.echo("NOTICE: \(text)") }
    }

    /// Whether the leader accepts writes. The upgrade plan in the DCS does not show this: after an abort PostgreSQL
    /// still has to restart with the old version, and commits can be waiting for a synchronous standby.
    private func acceptsWrites(_ cluster: Cluster) async -> Bool {
        guard let leader = cluster.leaderMember, leader.isRunning else { return false }
        switch WriteReport(json: await session.fetchJSON("writes", from: leader, within: .seconds(6)))?.outcome {
        case .written, .readOnly, .loginRefused: return true
        case .unconfirmed, .refused, .timedOut, nil: return false
        }
    }
}

/// The time from the primary's shutdown until a write succeeds again.
struct WriteDowntime {
    private var since: Moment?
    /// Whether the primary had already shut down before the command started to watch the upgrade.
    private var hasMissedStart: Bool

    init(_ first: MajorUpgrade) { hasMissedStart = first.blocksWrites }

    var isOngoing: Bool { since != nil }

    mutating func observe(_ plan: MajorUpgrade, at now: Moment) {
        if plan.blocksWrites { since = since ?? now }
    }

    /// Ends the downtime and returns the line for the operator, or nil if writes had not stopped.
    mutating func end(at now: Moment) -> String? {
        guard let since else { return nil }
        defer { (self.since, hasMissedStart) = (nil, false) }
        return "Writes were away for \(hasMissedStart ? "at least " : "")\((now - since).secondsRoundedUp) s"
    }
}
