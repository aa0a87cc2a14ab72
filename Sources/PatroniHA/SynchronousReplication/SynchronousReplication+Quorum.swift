// Applies the quorum commit state machine to the members, their replication streams and `synchronous_standby_names`.

import PatroniClusterModel

extension SynchronousReplication {
    /// Returns the next step towards `goal`. ``QuorumState`` determines the order in which changes are published,
    /// applied and confirmed.
    mutating func quorumStep(_ view: StepInput, _ goal: QuorumGoal) -> Step {
        let inForce = updateConfirmedVoters(view)
        guard view.sync.leader?.matches(view.me) == true else {
            return publish([], view, view.sync.leader.map(SyncWriteReason.otherLeader) ?? .enabled)
        }
        let names = originalNames(view, inForce)
        let state = QuorumState(
            voters: Set(view.sync.standbys.map(\.normalized)), quorum: view.sync.quorum,
            count: inForce.hasWildcard ? 0 : inForce.count,
            names: inForce.hasWildcard ? [] : Set(inForce.names.map(\.normalized)), confirmed: caughtUpStandbys,
            desiredStandbys: Set(goal.members.map(\.normalized)), desiredCount: goal.count)
        if !state.isSafe {
            // Clear the standbys in `/sync` if the last `synchronous_standby_names` that was set is not in effect yet.
            // That value might guarantee even less than the current value.
            guard let requestedNames, requestedNames.isEquivalent(to: inForce) else {
                return publish([], view, .mismatch)
            }
            return step(for: state.next(), view, goal, names)
        }
        // First resolve any pending write to `/sync` or pending change of `synchronous_standby_names`, because the next
        // step depends on the state that is in effect.
        if hasPendingWrite { return .publish(view.sync.unversioned, because: .invalidatingPendingWrite) }
        if let requestedNames, !requestedNames.isEquivalent(to: inForce) { return .setNames(requestedNames) }
        let desired = goal.names(state.desiredStandbys.compactMap { names[$0] }, state.goalCount)
        if requestedNames == nil, !view.sync.standbys.isEmpty, !desired.isEquivalent(to: inForce) {
            return .setNames(inForce)
        }
        if state.hasDesiredNames, requestedNames == nil || !desired.isEquivalent(to: inForce) {
            return .setNames(desired)
        }
        return step(for: state.next(), view, goal, names)
    }

    private func step(
        for transition: QuorumState.Transition, _ view: StepInput, _ goal: QuorumGoal, _ names: [String: MemberName]
    ) -> Step {
        func sync(_ voters: Set<String>, _ quorum: Int) -> SyncState {
            SyncState(leader: view.me, quorum: quorum, standbys: voters.compactMap { names[$0] }.sorted())
        }
        switch transition {
        case .publish(let voters, let quorum): return .publish(sync(voters, quorum), because: .quorum)
        case .reset(let voters, let quorum): return .publish(sync(voters, quorum), because: .mismatch)
        case .wait(let count, let active): return .setNames(goal.names(active.compactMap { names[$0] }, count))
        case .checkAgain: return .wait
        case .done: return .steady
        }
    }

    /// Records which standbys have all WAL from before the current `synchronous_standby_names` took effect (HA-183).
    /// After each change of the setting, every standby must catch up again, because commits might have been
    /// acknowledged without it.
    private mutating func updateConfirmedVoters(_ view: StepInput) -> SynchronousNames {
        let inForce = namesCache.parse(view.status.standbyNames).excluding(impostors: impostors)
        if observedNames != inForce {
            observedNames = inForce
            catchUpTarget = view.status.position
            caughtUpStandbys = []
        }
        let syncStates = inForce.method == .any ? ["quorum"] : ["sync", "potential"]
        for name in inForce.names {
            let hasCaughtUp = view.status.streams.contains {
                $0.name.matches(name) && syncStates.contains($0.syncState)
                    && ($0.position(view.status.commitLevel) ?? .zero) >= catchUpTarget
            }
            if hasCaughtUp { caughtUpStandbys.insert(name.normalized) }
        }
        return inForce
    }

    private func originalNames(_ view: StepInput, _ inForce: SynchronousNames) -> [String: MemberName] {
        let known = inForce.names + view.sync.standbys + view.members.map(\.name)
        return Dictionary(known.map { ($0.normalized, $0) }, uniquingKeysWith: { $1 })
    }
}

/// The target state of quorum commit.
struct QuorumGoal {
    var members: [MemberName]
    var count: Int
    var method: SynchronousNames.Method
    var isStrict: Bool

    init(_ view: SynchronousReplication.StepInput, _ picked: [MemberName]) {
        members = picked
        isStrict = view.settings.isSynchronousModeStrict
        let isQuorum = view.settings.synchronousMode == .quorum
        // During the transition back to priority mode, commits wait for all remaining standbys (HA-192).
        count = isQuorum ? view.settings.synchronousNodeCount : picked.count
        method = isQuorum && view.status.supportsQuorumCommit ? .any : .first
    }

    /// With `synchronous_mode_strict` commits wait even when no standby is connected (HA-188).
    func names(_ active: [MemberName], _ count: Int) -> SynchronousNames {
        if active.isEmpty || count == 0 { return isStrict ? .anyStandby(method) : .noStandby }
        return SynchronousNames(method, count, active.sorted())
    }
}
