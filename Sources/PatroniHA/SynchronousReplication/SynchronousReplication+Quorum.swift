// Applies the quorum commit state machine to the members, their replication streams and `synchronous_standby_names`.

import PatroniClusterModel

extension SynchronousReplication {
    /// Returns the next step towards `goal`. ``QuorumState`` determines the order in which changes are published,
    /// applied and confirmed.
    mutating func quorumStep(_ now: View, _ goal: QuorumGoal) -> Step {
        let inForce = noteQuorum(now)
        guard now.sync.leader?.matches(now.me) == true else {
            return publish([], now, now.sync.leader.map(Cause.otherLeader) ?? .enabled)
        }
        let names = spelled(now, inForce)
        let state = QuorumState(
            voters: Set(now.sync.standbys.map(\.folded)), quorum: now.sync.quorum,
            count: inForce.hasAnybody ? 0 : inForce.count,
            names: inForce.hasAnybody ? [] : Set(inForce.names.map(\.folded)), confirmed: confirmed,
            active: Set(goal.members.map(\.folded)), wanted: goal.count)
        if !state.isSafe {
            // The last value that was set might not have been loaded yet, and might guarantee even less.
            guard let told, told.means(inForce) else { return publish([], now, .mismatch) }
            return step(for: state.next(), now, goal, names)
        }
        // Resolve any pending write or setting first, because the next step depends on the state that is in effect.
        if mayLand { return .publish(now.sync.unversioned, because: .settling) }
        if let told, !told.means(inForce) { return .setNames(told) }
        let wanted = goal.names(state.active.compactMap { names[$0] }, state.goalCount)
        if told == nil, !now.sync.standbys.isEmpty, !wanted.means(inForce) { return .setNames(inForce) }
        if state.hasNamesAsWanted, told == nil || !wanted.means(inForce) { return .setNames(wanted) }
        return step(for: state.next(), now, goal, names)
    }

    private func step(
        for transition: QuorumState.Transition, _ now: View, _ goal: QuorumGoal, _ names: [String: MemberName]
    ) -> Step {
        func sync(_ voters: Set<String>, _ quorum: Int) -> SyncState {
            SyncState(leader: now.me, quorum: quorum, standbys: voters.compactMap { names[$0] }.sorted())
        }
        switch transition {
        case .publish(let voters, let quorum): return .publish(sync(voters, quorum), because: .quorum)
        case .reset(let voters, let quorum): return .publish(sync(voters, quorum), because: .mismatch)
        case .wait(let count, let active): return .setNames(goal.names(active.compactMap { names[$0] }, count))
        case .restart: return .wait
        case .done: return .steady
        }
    }

    /// Records which standbys have all WAL from before the current names took effect (HA-183). A standby that was
    /// confirmed under other names must catch up again, because commits might have been acknowledged without it.
    private mutating func noteQuorum(_ now: View) -> SynchronousNames {
        let inForce = read.names(now.status.names).without(strangers)
        if seen != inForce {
            seen = inForce
            mark = now.status.position
            confirmed = []
        }
        let words = inForce.method == .any ? ["quorum"] : ["sync", "potential"]
        for name in inForce.names {
            let hasCaughtUp = now.status.streams.contains {
                $0.name.matches(name) && words.contains($0.syncState)
                    && ($0.position(now.status.commitLevel) ?? .zero) >= mark
            }
            if hasCaughtUp { confirmed.insert(name.folded) }
        }
        return inForce
    }

    private func spelled(_ now: View, _ inForce: SynchronousNames) -> [String: MemberName] {
        let known = inForce.names + now.sync.standbys + now.members.map(\.name)
        return Dictionary(known.map { ($0.folded, $0) }, uniquingKeysWith: { $1 })
    }
}

/// The target state of quorum commit.
struct QuorumGoal {
    var members: [MemberName]
    var count: Int
    var method: SynchronousNames.Method
    var isStrict: Bool

    init(_ now: SynchronousReplication.View, _ picked: [MemberName]) {
        members = picked
        isStrict = now.settings.isSynchronousModeStrict
        let isQuorum = now.settings.synchronousMode == .quorum
        // During the transition back to priority mode, commits wait for all remaining standbys (HA-192).
        count = isQuorum ? now.settings.synchronousNodeCount : picked.count
        method = isQuorum && now.status.canWaitForAny ? .any : .first
    }

    /// With `synchronous_mode_strict` commits wait even when no standby is connected (HA-188).
    func names(_ active: [MemberName], _ count: Int) -> SynchronousNames {
        if active.isEmpty || count == 0 { return isStrict ? .anybody(method) : .nobody }
        return SynchronousNames(method, count, active.sorted())
    }
}
