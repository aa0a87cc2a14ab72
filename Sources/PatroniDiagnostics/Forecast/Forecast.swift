// Predicts the effect of an event: the next leader, the ineligible members, the write downtime and the possible data
// loss.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

package struct Forecast: Sendable, Hashable {
    package enum Writes: Sendable, Hashable {
        case goOn
        /// Writes pause for this long and then resume automatically.
        case pause(ClosedRange<Duration>)
        /// Writes stop this long after the event and do not resume until an operator intervenes.
        case stop(after: ClosedRange<Duration>)
    }

    package enum Loss: Sendable, Hashable {
        case nothing
        /// The WAL that the next leader has not received is lost. `now` is its current size, and `limit` is the most
        /// that the settings allow beyond the leader's last reported LSN.
        case unsent(now: ByteCount, limit: ByteCount)
    }

    package var event: WhatIf
    package var formerLeader: MemberName?
    /// The possible next leaders. If there are several, the first to acquire the leader lock wins.
    package var leaders: [MemberName]
    /// The members that become the leader instead if they have received more WAL than the others at the time of the
    /// event.
    package var leadersIfAhead: [MemberName] = []
    /// The members that cannot become the leader, with the reasons.
    package var others: [ElectionReport.Candidate] = []
    package var writes: Writes
    package var loss = Loss.nothing
    /// How long clients that still reach the old primary can keep writing to it. Those writes are lost.
    package var orphaned: ClosedRange<Duration>?
    /// How long writes remain unavailable after the DCS is back.
    package var recovery: ClosedRange<Duration>?
    /// The members that could be promoted if the leader failed after the event.
    package var successors: [MemberName]?
    /// Explanations and additional information for the operator.
    package var remarks: [String] = []

    init(_ event: WhatIf, from leader: MemberName?, leaders: [MemberName], writes: Writes) {
        self.event = event
        formerLeader = leader
        self.leaders = leaders
        self.writes = writes
    }

    /// The maximum write downtime, or nil if writes do not resume automatically.
    package var longestPause: Duration? {
        switch writes {
        case .goOn: .zero
        case .pause(let span): span.upperBound
        case .stop: nil
        }
    }
}

/// Accumulates the minimum and maximum of several durations.
struct Spread {
    private(set) var range: ClosedRange<Duration>?

    mutating func add(_ time: Duration) {
        range = range.map { min($0.lowerBound, time)...max($0.upperBound, time) } ?? time...time
    }
}

extension LiveCluster {
    /// Predicts the effect of `event` by running every member's rules. Unreachable members are treated as down (see
    /// ``assumingAllReachable``).
    package func forecast(_ event: WhatIf) -> Forecast {
        switch event {
        case .dies(let name) where name == leader: losesLeader(event, .dead)
        case .isCutOff(let name) where name == leader: losesLeader(event, .cutOff)
        case .dies(let name), .isCutOff(let name): losesStandby(event, name)
        case .storeIsGone: losesStore()
        case .switchover(let candidate): switchesOver(to: candidate)
        }
    }

    /// An upper bound for the duration of any automatic recovery.
    private var patience: Duration { settings.ttl * 2 + settings.primaryRaceBackoff + .seconds(30) }

    // MARK: Leader failure

    private func losesLeader(_ event: WhatIf, _ link: Player.Link) -> Forecast {
        var (winners, ahead, pause, orphaned) = (Set<MemberName>(), Set<MemberName>(), Spread(), Spread())
        var (obstacles, isStuck) = ([MemberName: Obstacle](), false)
        let others = cluster.members.filter { $0.name != leader }
        for member in others {
            for pace in Rehearsal.Pace.allCases {
                var rehearsal = Rehearsal(self, pace, first: member.name)
                rehearsal.lose(leader, link)
                if let time = rehearsal.run(for: patience, until: { $0.writer != nil }), let winner = rehearsal.writer {
                    winners.insert(winner)
                    pause.add(time)
                } else if let winner = rehearsal.primary {
                    winners.insert(winner)
                    isStuck = true
                }
                if let stopped = rehearsal.stoppedWriting { orphaned.add(stopped - rehearsal.beginning) }
                obstacles[member.name] = obstacle(for: member, rehearsal)
            }
            var rehearsal = Rehearsal(self, .quick, first: member.name, isAhead: true)
            rehearsal.lose(leader, link)
            _ = rehearsal.run(for: patience, until: { $0.writer != nil })
            if let winner = rehearsal.writer { ahead.insert(winner) }
        }
        let range = isStuck ? nil : pause.range
        var forecast = Forecast(
            event, from: leader, leaders: winners.sorted(),
            writes: range.map(Forecast.Writes.pause) ?? .stop(after: .zero ... .zero))
        forecast.leadersIfAhead = ahead.subtracting(winners).sorted()
        forecast.others = others.filter { !winners.contains($0.name) && !ahead.contains($0.name) }
            .map { .init($0.name, obstacles[$0.name]) }
        forecast.loss = loss(winners)
        if link == .cutOff { forecast.orphaned = orphaned.range }
        forecast.remarks = remarks(winners)
        return forecast
    }

    private func obstacle(for member: Member, _ rehearsal: Rehearsal) -> Obstacle {
        if reports[member.name] == nil { return .unreachable }
        if let obstacle = Candidacy(cluster, settings).obstacle(for: member.name, member.tags) { return obstacle }
        return rehearsal[member.name]?.obstacle ?? .other("doesn't take over")
    }

    /// Returns the possible data loss. In synchronous mode there is none, because the winner of the race has every
    /// acknowledged commit.
    private func loss(_ winners: Set<MemberName>) -> Forecast.Loss {
        if winners.isEmpty || settings.isSynchronous && !cluster.sync.isEmpty { return .nothing }
        let front = leader.flatMap { reports[$0]?.position } ?? cluster.status.position ?? .zero
        let lags = winners.compactMap { reports[$0]?.position?.lag(behind: front) }
        return .unsent(now: lags.max() ?? .zero, limit: settings.maximumLagOnFailover)
    }

    private func remarks(_ winners: Set<MemberName>) -> [String] {
        if settings.isPaused { return ["maintenance mode is on: nobody is promoted until patronictl resume"] }
        if winners.isEmpty { return [] }
        if settings.isStandbyCluster { return ["in a standby cluster nothing is written: replication pauses instead"] }
        guard let obstacle = cluster.reportedSealingObstacle(settings) else {
            return ["sealed failover: nobody waits for the lease"]
        }
        return [
            "the others wait for the end of the lease (ttl \(settings.ttl.wholeSeconds) s), as \(obstacle.description)"
        ]
    }

    // MARK: Replica failure

    private func losesStandby(_ event: WhatIf, _ name: MemberName) -> Forecast {
        var forecast = Forecast(event, from: leader, leaders: leader.map { [$0] } ?? [], writes: writes(without: name))
        let rest = without(name).with(settings)
        forecast.successors = leader.map { rest.losesLeader(.dies($0), .dead).leaders }
        if leader == nil { forecast.remarks = ["nobody leads now; patronictl why tells why"] }
        return forecast
    }

    /// Returns the effect on writes of losing a replica that commits might be waiting for.
    private func writes(without name: MemberName) -> Forecast.Writes {
        guard let leader else { return .stop(after: .zero ... .zero) }
        guard settings.isSynchronous, cluster.sync.hasStandby(name) else { return .goOn }
        let rest = without(name)
        if settings.isSynchronousModeStrict, rest.synchronousStandbys(of: leader).isEmpty {
            return .stop(after: .zero ... .zero)
        }
        // With quorum commit, any other standby can confirm instead.
        if cluster.sync.quorum > 0 { return .goOn }
        // A closed connection is detected immediately, and a stalled one after half of `ttl`. The leader checks every
        // second.
        return .pause(.zero...(ConfirmationProgress.patience(settings) + .seconds(1)))
    }

    /// Returns the synchronous standbys that the leader would select from the streaming replicas.
    func synchronousStandbys(of leader: MemberName) -> [MemberName] {
        let streams = cluster.members.compactMap { member -> StandbyStream? in
            guard let report = reports[member.name], report.isStreaming, let position = report.position else {
                return nil
            }
            let state = cluster.sync.hasStandby(member.name) ? "sync" : "async"
            return StandbyStream(
                name: member.name, isStreaming: true, syncState: state, written: position, flushed: position,
                replayed: position)
        }
        let status = SynchronousStatus(
            names: "", commitLevel: "on", position: reports[leader]?.position ?? .zero, streams: streams)
        return SynchronousReplication.pick(
            .init(me: leader, settings: settings, members: cluster.members, sync: cluster.sync, status: status))
    }

    // MARK: DCS outage

    private func losesStore() -> Forecast {
        var (stop, recovery) = (Spread(), Spread())
        for pace in Rehearsal.Pace.allCases {
            var rehearsal = Rehearsal(self, pace)
            rehearsal.isStoreThere = false
            guard let time = rehearsal.run(for: patience * 2, until: { $0.stoppedWriting != nil }) else { continue }
            stop.add(time)
            // Run long enough for all members to reach a steady state without the DCS.
            _ = rehearsal.run(for: patience, until: { _ in false })
            rehearsal.isStoreThere = true
            rehearsal.free()
            // An earlier request might still be waiting for its response.
            let waiting = pace == .quick ? Duration.zero : settings.retryTimeout
            if let back = rehearsal.run(for: patience, until: { $0.writer != nil }) { recovery.add(back + waiting) }
        }
        var forecast = Forecast(
            .storeIsGone, from: leader, leaders: stop.range == nil ? leader.map { [$0] } ?? [] : [],
            writes: stop.range.map { .stop(after: $0) } ?? .goOn)
        forecast.recovery = recovery.range
        if settings.isPaused {
            forecast.remarks = ["maintenance mode is on: nothing is stopped, and nobody is promoted"]
        } else if settings.isFailsafeModeEnabled {
            forecast.remarks =
                stop.range == nil
                ? ["failsafe mode: the leader goes on as long as every member agrees"]
                : ["failsafe mode helps only while every member answers"]
        } else if stop.range != nil {
            forecast.remarks = ["with failsafe_mode the leader goes on as long as every member agrees"]
        }
        return forecast
    }

    // MARK: Switchover

    private func switchesOver(to candidate: MemberName?) -> Forecast {
        var (winners, pause) = (Set<MemberName>(), Spread())
        var refusal: Reason?
        for member in cluster.members where member.name != leader {
            for pace in Rehearsal.Pace.allCases {
                var rehearsal = Rehearsal(self, pace, first: member.name)
                rehearsal.store.failover = FailoverRequest(leader: leader, candidate: candidate, version: nil)
                rehearsal.wake(after: .zero)
                let former = leader
                _ = rehearsal.run(
                    for: patience, until: { $0.writer != nil && $0.writer != former || $0.refusal != nil })
                refusal = refusal ?? rehearsal.refusal
                guard let stopped = rehearsal.stoppedWriting, let winner = rehearsal.writer else { continue }
                winners.insert(winner)
                pause.add(rehearsal.now - stopped + pace.stop)
            }
        }
        let isPossible = !winners.isEmpty && refusal == nil
        var forecast = Forecast(
            .switchover(to: candidate), from: leader,
            leaders: isPossible ? winners.sorted() : leader.map { [$0] } ?? [],
            writes: isPossible ? pause.range.map(Forecast.Writes.pause) ?? .goOn : .goOn)
        if isPossible { return forecast }
        if case .noHealthyCandidate(_, let obstacles)? = refusal {
            forecast.others = obstacles.map { .init($0.key, $0.value) }.sorted { $0.name < $1.name }
            forecast.remarks = ["nothing would happen, as nobody who is asked for can take over"]
        } else {
            forecast.remarks = ["nothing would happen: " + (refusal?.text(leader ?? "") ?? "nobody leads")]
        }
        return forecast
    }
}

extension Rehearsal {
    mutating func lose(_ name: MemberName?, _ link: Player.Link) {
        for index in players.indices where players[index].name == name { players[index].link = link }
    }
}
