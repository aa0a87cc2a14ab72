// Runs one drill: starts a writing client, triggers the event, and measures downtime and data loss.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct Drill {
    let kind: DrillKind
    let address: ScopeAndGroup
    let forecast: Forecast
    let connectionString: String
    let session: ControlSession

    private var time: any TimeSource { session.time }

    func run(_ cluster: Cluster) async throws(ControlError) -> DrillReport {
        // The timestamp keeps the table name unique even if two drills run concurrently.
        let table = try await DrillTable(named: "patroni_drill_\(session.now.microseconds)", in: connectionString)
        let writer = DrillWriter(connectionString, table: table, time: time)
        _ = try await writer.execute(table.createSQL, within: .zero)
        let writing = Task { await writer.run() }
        let result = await Result.of { () async throws(ControlError) in try await measure(writer, cluster) }
        writer.stop()
        await writing.value
        guard var report = try? result.get() else {
            _ = try await writer.execute(table.dropSQL, within: .seconds(60))
            return try result.get()
        }
        let rows = try await writer.execute(table.selectSQL, within: .seconds(60)).jsonRows
        let kept = Set(rows.compactMap { $0.first?.int })
        let all = writer.acknowledgedRows
        report.acknowledgedRows = all.count
        report.lostRows = all.count { !kept.contains($0.number) }
        _ = try await writer.execute(table.dropSQL, within: .seconds(60))
        return report
    }

    private func measure(_ writer: DrillWriter, _ cluster: Cluster) async throws(ControlError) -> DrillReport {
        guard let former = cluster.leaderMember else {
            throw .failed("could not start the drill: the cluster has no leader")
        }
        try await wait("the first test writes", .seconds(10), writer) { writer.acknowledgedRows.count >= 50 }
        let (began, wall) = (time.now, session.now)
        session.terminal.printError("\(LocalTime.timestamp(wall)) starting \(kind.rawValue) from \(former.name)")
        try await triggerLeaderChange(on: former)
        let limit = (forecast.maximumDowntime ?? .zero) * 2 + .seconds(60)
        let leader = await waitForSuccessor(of: former.name, by: began + limit)
        try await wait("writes to resume", limit, writer) {
            // Keep writing for a while after writes resume, so that a second interruption is also detected.
            let last = writer.acknowledgedRows.last?.acknowledgedAt ?? began
            return last - began > .seconds(1)
                && writer.acknowledgedRows.suffix(50).allSatisfy { last - $0.acknowledgedAt < .seconds(5) }
        }
        session.terminal.printError(
            "\(LocalTime.timestamp(session.now)) writes resumed, new leader: \(leader?.text ?? "none")")
        return DrillReport(
            scope: address.scope, kind: kind, began: wall, forecast: forecast, newLeader: leader,
            downtime: Self.longestGapBetweenWrites(writer.acknowledgedRows.map(\.acknowledgedAt), since: began),
            acknowledgedRows: 0, lostRows: 0,
            formerLeaderRejoinDuration: await waitForRejoin(former.name, since: began))
    }

    /// Returns the longest gap between consecutive write acknowledgements in `moments`. Gaps that ended before `began`
    /// are ignored.
    static func longestGapBetweenWrites(_ moments: [Moment], since began: Moment) -> Duration {
        zip(moments, moments.dropFirst()).filter { $1 >= began }.map { $1 - $0 }.max() ?? .zero
    }

    private func triggerLeaderChange(on leader: Member) async throws(ControlError) {
        let body: JSONObject = kind == .failover ? ["failover": true] : ["leader": .string(leader.name.text)]
        let answer = try await session.sendOrFail(
            .post, kind == .failover ? "drill" : "switchover", to: leader, body: body, within: .seconds(120))
        if answer.status == 501 {
            throw .failed(
                """
                member \"\(leader.name)\" does not support failover drills\nHINT: Run \"patronictl drill \
                switchover\" instead.
                """
            )
        }
        if answer.status >= 300 {
            throw .failed("member \"\(leader.name)\" rejected the \(kind.rawValue) request: \(answer.text)")
        }
    }

    private func waitForSuccessor(of former: MemberName, by end: Moment) async -> MemberName? {
        while time.now < end {
            if let view = try? await session.readCluster(scope: address.scope, group: address.group),
                let leader = view.leaderName,
                leader != former
            {
                return leader
            }
            await time.sleep(until: time.now + .milliseconds(200))
        }
        return nil
    }

    private func waitForRejoin(_ former: MemberName, since began: Moment) async -> Duration? {
        let end = time.now + .seconds(120)
        while time.now < end {
            if let member = try? await session.readCluster(scope: address.scope, group: address.group).cluster.member(
                former),
                member.isRunning,
                member.replicationState == "streaming"
            {
                return time.now - began
            }
            await time.sleep(until: time.now + .milliseconds(500))
        }
        return nil
    }

    private func wait(
        _ what: String, _ limit: Duration, _ writer: DrillWriter, until condition: () -> Bool
    ) async throws(ControlError) {
        let end = time.now + limit
        while !condition() {
            if time.now >= end {
                let reason = writer.lastError.map { ": \($0)" } ?? ""
                throw .failed("timed out after \(limit.wholeSeconds) s waiting for \(what)\(reason)")
            }
            await time.sleep(until: time.now + .milliseconds(50))
        }
    }
}
