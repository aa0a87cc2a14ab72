// Applies the quorum commit state machine to the members, their replication streams and `synchronous_standby_names`.

import PatroniClusterModel

extension SynchronousReplication {
    /// Returns the next change to `/sync` or `synchronous_standby_names` that moves quorum commit towards `goal`.
    /// ``QuorumState`` determines the safe order of the changes.
    mutating func nextStepInQuorumMode(_ input: StepInput, _ goal: QuorumGoal) -> Step {
        let inForce = updateConfirmedVoters(input)
        if let claim = stepToClaimSyncKey(input) { return claim }
        let names = memberNamesByNormalizedName(input, inEffect: inForce)
        let state = QuorumState(
            voters: Set(input.sync.standbys.map(\.lowercasedApplicationName)), quorum: input.sync.quorum,
            requiredConfirmations: inForce.listsOnlyMembers ? inForce.requiredConfirmations : 0,
            synchronousStandbyNames: inForce.listsOnlyMembers
                ? Set(inForce.names.map(\.lowercasedApplicationName)) : [],
            caughtUpStandbys: caughtUpStandbys,
            desiredStandbys: Set(goal.members.map(\.lowercasedApplicationName)),
            desiredConfirmations: goal.requiredConfirmations)
        if !state.isSafe {
            // If a change of `synchronous_standby_names` might still be pending, remove all standbys from `/sync`. The
            // pending value might give even weaker guarantees than the current one.
            guard let requestedStandbyNames, requestedStandbyNames.isEquivalent(to: inForce) else {
                return stepToWriteSyncKey(standbys: [], input, because: .syncKeyDiffersFromPostgres)
            }
            return step(for: state.nextTransition(), input, goal, names)
        }
        // First resolve any pending write to `/sync` or pending change of `synchronous_standby_names`, because the next
        // step depends on the state that is in effect.
        if hasPendingSyncKeyWrite { return .writeSyncKey(input.sync.unversioned, because: .invalidatingPendingWrite) }
        if let requestedStandbyNames, !requestedStandbyNames.isEquivalent(to: inForce) {
            return .setSynchronousStandbyNames(requestedStandbyNames)
        }
        let desired = goal.synchronousStandbyNames(
            for: state.desiredStandbys.compactMap { names[$0] }, requiredConfirmations: state.achievableConfirmations)
        if requestedStandbyNames == nil, !input.sync.standbys.isEmpty, !desired.isEquivalent(to: inForce) {
            return .setSynchronousStandbyNames(inForce)
        }
        if state.hasDesiredStandbyNames, requestedStandbyNames == nil || !desired.isEquivalent(to: inForce) {
            return .setSynchronousStandbyNames(desired)
        }
        return step(for: state.nextTransition(), input, goal, names)
    }

    private func step(
        for transition: QuorumState.Transition, _ input: StepInput, _ goal: QuorumGoal, _ names: [String: MemberName]
    ) -> Step {
        func sync(_ voters: Set<String>, _ quorum: Int) -> SyncState {
            SyncState(leader: input.me, quorum: quorum, standbys: voters.compactMap { names[$0] }.sorted())
        }
        switch transition {
        case .writeSyncKey(let voters, let quorum):
            return .writeSyncKey(sync(voters, quorum), because: .quorumTransition)
        case .resetUnsafeSyncKey(let voters, let quorum):
            return .writeSyncKey(sync(voters, quorum), because: .syncKeyDiffersFromPostgres)
        case .setSynchronousStandbyNames(let count, let active):
            return .setSynchronousStandbyNames(
                goal.synchronousStandbyNames(for: active.compactMap { names[$0] }, requiredConfirmations: count))
        case .waitForStandbysToCatchUp: return .waitForStandbys
        case .done: return .noChangeNeeded
        }
    }

    /// Records which standbys have caught up to the LSN at which `synchronous_standby_names` last changed (HA-183), and
    /// returns the effective setting. Every standby must catch up again after each change, because commits might have
    /// been acknowledged without that standby.
    private mutating func updateConfirmedVoters(_ input: StepInput) -> SynchronousNames {
        let inForce = namesCache.parse(input.status.standbyNames).subtractingConfirmations(
            forImpostors: namesUsedByOtherClients)
        if observedStandbyNames != inForce {
            observedStandbyNames = inForce
            catchUpTarget = input.status.endOfWAL
            caughtUpStandbys = []
        }
        let syncStates = inForce.method == .any ? ["quorum"] : ["sync", "potential"]
        for name in inForce.names {
            let hasCaughtUp = input.status.streams.contains {
                $0.name.matches(name) && syncStates.contains($0.syncState)
                    && ($0.confirmedLSN(forSynchronousCommit: input.status.synchronousCommitLevel) ?? .zero)
                        >= catchUpTarget
            }
            if hasCaughtUp { caughtUpStandbys.insert(name.lowercasedApplicationName) }
        }
        return inForce
    }

    private func memberNamesByNormalizedName(_ input: StepInput, inEffect inForce: SynchronousNames) -> [String:
        MemberName]
    {
        let known = inForce.names + input.sync.standbys + input.members.map(\.name)
        return Dictionary(known.map { ($0.lowercasedApplicationName, $0) }, uniquingKeysWith: { $1 })
    }
}

/// The target state of quorum commit.
struct QuorumGoal {
    var members: [MemberName]
    var requiredConfirmations: Int
    var method: SynchronousNames.Method
    private var namesWithoutStandby: SynchronousNames

    init(_ view: SynchronousReplication.StepInput, _ picked: [MemberName]) {
        members = picked
        let isQuorum = view.settings.synchronousMode == .quorum
        // During the transition back to priority mode, commits wait for all remaining standbys (HA-192).
        requiredConfirmations = isQuorum ? view.requiredConfirmations(of: picked) : picked.count
        method = isQuorum ? .any : .first
        namesWithoutStandby = .withoutStandby(view.settings, method)
    }

    func synchronousStandbyNames(for active: [MemberName], requiredConfirmations count: Int) -> SynchronousNames {
        if active.isEmpty || count == 0 { return namesWithoutStandby }
        return SynchronousNames(method, count, active.sorted())
    }
}
