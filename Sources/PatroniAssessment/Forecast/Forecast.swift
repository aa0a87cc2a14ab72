// Predicts the effect of an event: the next leader, the ineligible members, the write downtime and the possible data
// loss.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

package struct Forecast: Sendable, Hashable {
    package enum WriteImpact: Sendable, Hashable {
        case uninterrupted
        /// Writes pause for this long and then resume automatically.
        case pause(ClosedRange<Duration>)
        /// Writes stop this long after the event and do not resume until an operator intervenes.
        case stop(after: ClosedRange<Duration>)
    }

    package enum DataLoss: Sendable, Hashable {
        case nothing
        /// WAL that the next leader has not received is lost. `now` is the current replication lag in bytes, and
        /// `limit` is `maximum_lag_on_failover`.
        case unreplicatedWAL(now: ByteCount, limit: ByteCount)
        /// No remaining member is guaranteed to have the acknowledged commits, and no setting limits the loss.
        case unbounded
        /// The cluster is synchronous, but commits do not wait for a standby at this level of `synchronous_commit`.
        case unconfirmedCommits(level: String)
    }

    package var event: WhatIf
    package var formerLeader: MemberName?
    /// The possible next leaders. If there are several, the first to acquire the leader lock wins.
    package var possibleNextLeaders: [MemberName]
    /// The replicas that are not expected to win the election, but would win it if they had the most WAL at the time of
    /// the event.
    package var leadersIfTheyHadMoreWAL: [MemberName] = []
    /// The members that cannot become the leader, with the reasons.
    package var ineligibleMembers: [ElectionReport.Candidate] = []
    package var writes: WriteImpact
    package var loss = DataLoss.nothing
    /// How long clients that still reach the old primary can keep writing to it. Those writes are lost.
    package var lostWriteWindow: ClosedRange<Duration>?
    /// How long writes remain unavailable after the DCS is back.
    package var downtimeAfterDCSReturns: ClosedRange<Duration>?
    /// The members that could be promoted if the leader failed after the event.
    package var remainingFailoverCandidates: [MemberName]?
    /// Explanations and additional information for the operator.
    package var remarks: [String] = []

    init(_ event: WhatIf, from leader: MemberName?, possibleNextLeaders: [MemberName], writes: WriteImpact) {
        self.event = event
        formerLeader = leader
        self.possibleNextLeaders = possibleNextLeaders
        self.writes = writes
    }

    /// The maximum write downtime, or nil if writes do not resume automatically.
    package var maximumDowntime: Duration? {
        switch writes {
        case .uninterrupted: .zero
        case .pause(let span): span.upperBound
        case .stop: nil
        }
    }
}

/// Accumulates the minimum and maximum of several durations.
struct DurationBounds {
    private(set) var range: ClosedRange<Duration>?

    mutating func add(_ time: Duration) {
        range = range.map { min($0.lowerBound, time)...max($0.upperBound, time) } ?? time...time
    }
}

extension LiveCluster {
    /// Predicts the effect of `event` by simulating every member's decision rules. Unreachable members are treated as
    /// down (see ``assumingAllReachable``).
    package func forecast(_ event: WhatIf) -> Forecast {
        if case .hostFailure(let name) = event, let problem = dcsVoters.quorumProblem(withoutNodeOf: name) {
            return forecastQuorumLoss(event, problem, losing: [name])
        }
        if case .hostFailure(let name) = event, let node = sharedNode(of: name) { return forecastLoss(of: node, event) }
        return switch event {
        case .hostFailure(let name) where name == leader: forecastLeaderLoss(event, .dead)
        case .networkPartition(let name) where name == leader: forecastLeaderLoss(event, .isolated)
        case .hostFailure(let name), .networkPartition(let name): forecastReplicaLoss(event, [name])
        case .siteFailure(let site): forecastLoss(of: site)
        case .dcsOutage: forecastDCSOutage()
        case .switchover(let candidate): forecastSwitchover(to: candidate)
        }
    }

    /// An upper bound for the duration of any automatic recovery.
    private var simulationHorizon: Duration { settings.ttl * 2 + settings.primaryRaceBackoff + .seconds(30) }

    // MARK: Leader failure

    private func forecastLeaderLoss(_ event: WhatIf, _ link: WhatIfMember.Connectivity) -> Forecast {
        var (winners, ahead, pause, orphaned) = (
            Set<MemberName>(), Set<MemberName>(), DurationBounds(), DurationBounds()
        )
        var (obstacles, isStuck) = ([MemberName: PromotionObstacle](), false)
        let others = cluster.members.filter { $0.name != leader }
        for member in others {
            for pace in WhatIfSimulation.Timing.allCases {
                var rehearsal = WhatIfSimulation(self, pace, fastestMember: member.name)
                rehearsal.injectFailure(leader, link)
                if let time = rehearsal.run(for: simulationHorizon, until: { $0.writablePrimary != nil }),
                    let winner = rehearsal.writablePrimary
                {
                    winners.insert(winner)
                    pause.add(time)
                } else if let winner = rehearsal.primary {
                    winners.insert(winner)
                    isStuck = true
                }
                if let stopped = rehearsal.writesStoppedAt { orphaned.add(stopped - rehearsal.startTime) }
                obstacles[member.name] = promotionObstacle(for: member, rehearsal)
            }
            var rehearsal = WhatIfSimulation(self, .bestCase, fastestMember: member.name, isAhead: true)
            rehearsal.injectFailure(leader, link)
            _ = rehearsal.run(for: simulationHorizon, until: { $0.writablePrimary != nil })
            if let winner = rehearsal.writablePrimary { ahead.insert(winner) }
        }
        let range = isStuck ? nil : pause.range
        var forecast = Forecast(
            event, from: leader, possibleNextLeaders: winners.sorted(),
            writes: range.map(Forecast.WriteImpact.pause) ?? .stop(after: .zero ... .zero))
        forecast.leadersIfTheyHadMoreWAL = ahead.subtracting(winners).sorted()
        forecast.ineligibleMembers = others.filter { !winners.contains($0.name) && !ahead.contains($0.name) }
            .map { .init($0.name, obstacles[$0.name]) }
        forecast.loss = dataLoss(ifWonBy: winners)
        if link == .isolated { forecast.lostWriteWindow = orphaned.range }
        forecast.remarks = remarks(winners)
        return forecast
    }

    private func promotionObstacle(for member: Member, _ rehearsal: WhatIfSimulation) -> PromotionObstacle {
        if reports[member.name] == nil { return .unreachable }
        if let obstacle = PromotionEligibility(cluster, settings).promotionObstacle(for: member.name, tags: member.tags)
        {
            return obstacle
        }
        return rehearsal[member.name]?.promotionObstacle ?? .other("would not be promoted")
    }

    /// Returns the possible data loss. In synchronous mode there is none, because the winner of the race has every
    /// acknowledged commit.
    private func dataLoss(ifWonBy winners: Set<MemberName>) -> Forecast.DataLoss {
        if winners.isEmpty { return .nothing }
        if settings.isSynchronous, !cluster.sync.isEmpty {
            return commitLevelWithoutStandbys.map { .unconfirmedCommits(level: $0) } ?? .nothing
        }
        let front = leader.flatMap { reports[$0]?.position } ?? cluster.status.leaderLSN ?? .zero
        let lags = winners.compactMap { reports[$0]?.position?.lag(behind: front) }
        return .unreplicatedWAL(now: lags.max() ?? .zero, limit: settings.maximumLagOnFailover)
    }

    private func remarks(_ winners: Set<MemberName>) -> [String] {
        if settings.isPaused {
            return ["maintenance mode is on, so automatic failover is disabled until you run \"patronictl resume\""]
        }
        if winners.isEmpty { return [] }
        if settings.isStandbyCluster {
            return ["a standby cluster is read-only, so the downtime applies to replication, not to writes"]
        }
        guard let obstacle = cluster.sealedFailoverObstacleForReports(settings) else {
            return ["sealed failover (fast failover) would be used, without waiting for the leader lock to expire"]
        }
        return [
            """
            the failover would wait for the leader lock to expire (ttl \(settings.ttl.wholeSeconds) s), because \
            \(obstacle.description)
            """
        ]
    }

    // MARK: Replica failure

    func forecastReplicaLoss(_ event: WhatIf, _ names: [MemberName]) -> Forecast {
        var forecast = Forecast(
            event, from: leader, possibleNextLeaders: leader.map { [$0] } ?? [], writes: writeImpact(without: names))
        let rest = names.reduce(self) { $0.without($1) }.with(settings)
        forecast.remainingFailoverCandidates = leader.map {
            if let node = rest.sharedNode(of: $0) { return rest.forecastLoss(of: node, event).possibleNextLeaders }
            return rest.forecastLeaderLoss(.hostFailure($0), .dead).possibleNextLeaders
        }
        if leader == nil {
            forecast.remarks = ["the cluster currently has no leader. Run \"patronictl why\" for the reason"]
        }
        return forecast
    }

    /// Returns the effect on writes of losing replicas that commits might be waiting for.
    private func writeImpact(without names: [MemberName]) -> Forecast.WriteImpact {
        guard let leader else { return .stop(after: .zero ... .zero) }
        let lostStandbys = names.count(where: cluster.sync.hasStandby)
        guard settings.isSynchronous, lostStandbys > 0 else { return .uninterrupted }
        let rest = names.reduce(self) { $0.without($1) }
        let remaining = rest.synchronousStandbys(of: leader)
        if settings.isSynchronousModeStrict, remaining.isEmpty { return .stop(after: .zero ... .zero) }
        // With quorum commit, any other standby can confirm instead.
        if cluster.sync.quorum >= lostStandbys { return .uninterrupted }
        if [nil, .successorCannotCommit, .noQualifiedSuccessor].contains(
            cluster.sealedFailoverObstacleForReports(settings)),
            remaining.count >= min(settings.synchronousNodeCount, cluster.sync.standbys.count)
        {
            // The bounds include an election in the DCS, and the time in which a cascading replica leaves its upstream.
            let isCascading = remaining.contains { cluster.upstreamReplica(of: $0, under: leader) != nil }
            return .pause(.zero ... .seconds(isCascading ? 10 : 6))
        }
        // The leader detects a closed replication connection immediately, and a stalled one after half of `ttl`. It
        // checks once a second.
        return .pause(.zero...(StalledStandbyDetector.timeout(settings) + .seconds(1)))
    }

    /// Returns the synchronous standbys that the leader would select from the streaming replicas.
    func synchronousStandbys(of leader: MemberName) -> [MemberName] {
        SynchronousReplication.selectStandbys(synchronousReplicationInput(of: leader))
    }

    func synchronousReplicationInput(of leader: MemberName) -> SynchronousReplication.StepInput {
        let streams = cluster.members.compactMap { member -> StandbyStream? in
            guard let report = reports[member.name], report.isStreaming, let position = report.position,
                cluster.upstreamReplica(of: member.name, under: leader) == nil
            else { return nil }
            let state = cluster.sync.hasStandby(member.name) ? "sync" : "async"
            return StandbyStream(
                name: member.name, isStreaming: true, syncState: state, written: position, flushed: position,
                replayed: position)
        }
        let status = SynchronousStatus(
            standbyNames: "", synchronousCommitLevel: "on", endOfWAL: reports[leader]?.position ?? .zero,
            streams: streams)
        return .init(
            me: leader, site: cluster.member(leader)?.site, settings: settings, members: cluster.members,
            sync: cluster.sync, status: status)
    }

    // MARK: DCS outage

    private func forecastDCSOutage() -> Forecast {
        var (stop, recovery) = (DurationBounds(), DurationBounds())
        for pace in WhatIfSimulation.Timing.allCases {
            var rehearsal = WhatIfSimulation(self, pace)
            rehearsal.isDCSAvailable = false
            guard let time = rehearsal.run(for: simulationHorizon * 2, until: { $0.writesStoppedAt != nil }) else {
                continue
            }
            stop.add(time)
            // Run long enough for all members to reach a steady state without the DCS.
            _ = rehearsal.run(for: simulationHorizon, until: { _ in false })
            rehearsal.isDCSAvailable = true
            rehearsal.removeLeaderLock()
            // In the worst case, add `retry_timeout`, because an agent might still be waiting for a DCS request that it
            // sent during the outage.
            let waiting = pace == .bestCase ? Duration.zero : settings.retryTimeout
            if let back = rehearsal.run(for: simulationHorizon, until: { $0.writablePrimary != nil }) {
                recovery.add(back + waiting)
            }
        }
        var forecast = Forecast(
            .dcsOutage, from: leader, possibleNextLeaders: stop.range == nil ? leader.map { [$0] } ?? [] : [],
            writes: stop.range.map { .stop(after: $0) } ?? .uninterrupted)
        forecast.downtimeAfterDCSReturns = recovery.range
        if settings.isPaused {
            forecast.remarks = ["maintenance mode is on, so no member would be demoted or promoted"]
        } else if settings.isFailsafeModeEnabled {
            forecast.remarks =
                stop.range == nil
                ? ["failsafe mode keeps the primary running as long as it can reach all other members"]
                : ["failsafe mode keeps the primary running only if it can reach all other members"]
        } else if stop.range != nil {
            forecast.remarks = [
                "if you enable failsafe_mode, the primary keeps running as long as it can reach all other members"
            ]
        }
        return forecast
    }

    // MARK: Switchover

    private func forecastSwitchover(to candidate: MemberName?) -> Forecast {
        var (winners, pause) = (Set<MemberName>(), DurationBounds())
        var refusal: Reason?
        for member in cluster.members where member.name != leader {
            for pace in WhatIfSimulation.Timing.allCases {
                var rehearsal = WhatIfSimulation(self, pace, fastestMember: member.name)
                rehearsal.dcs.failover = FailoverRequest(leader: leader, candidate: candidate, version: nil)
                rehearsal.scheduleEarlyCycles(after: .zero)
                let former = leader
                _ = rehearsal.run(
                    for: simulationHorizon,
                    until: {
                        $0.writablePrimary != nil && $0.writablePrimary != former || $0.requestRefusalReason != nil
                    })
                refusal = refusal ?? rehearsal.requestRefusalReason
                guard let stopped = rehearsal.writesStoppedAt, let winner = rehearsal.writablePrimary else { continue }
                winners.insert(winner)
                pause.add(rehearsal.now - stopped + pace.stopTime)
            }
        }
        let isPossible = !winners.isEmpty && refusal == nil
        var forecast = Forecast(
            .switchover(to: candidate), from: leader,
            possibleNextLeaders: isPossible ? winners.sorted() : leader.map { [$0] } ?? [],
            writes: isPossible ? pause.range.map(Forecast.WriteImpact.pause) ?? .uninterrupted : .uninterrupted)
        if isPossible { return forecast }
        if case .noHealthyCandidate(_, let obstacles)? = refusal {
            forecast.ineligibleMembers = obstacles.map { .init($0.key, $0.value) }.sorted { $0.name < $1.name }
            forecast.remarks = ["the switchover would be rejected, because no candidate can be promoted"]
        } else {
            forecast.remarks = [
                "the switchover would be rejected: "
                    + (refusal?.logLine(for: leader ?? "") ?? "the cluster has no leader")
            ]
        }
        return forecast
    }
}

extension WhatIfSimulation {
    mutating func injectFailure(_ name: MemberName?, _ link: WhatIfMember.Connectivity) {
        for index in members.indices where members[index].name == name { members[index].connectivity = link }
    }
}
