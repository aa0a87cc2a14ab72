// Keeps `/sync` and `synchronous_standby_names` consistent, one step at a time.

import PatroniClusterModel
import PatroniSupport

/// Ensures that every member listed in `/sync` has every acknowledged commit and can be promoted without data loss. In
/// priority mode, a standby is removed from `/sync` before PostgreSQL stops waiting for it. A standby is added only
/// after PostgreSQL waits for it and it has caught up. A failure between two steps is therefore harmless (HA-185).
/// ``QuorumState`` defines the steps for quorum commit.
package struct SynchronousReplication: Sendable, Hashable {
    package enum Step: Sendable, Hashable {
        /// Write `/sync` if its version is still the one that was read.
        case writeSyncKey(SyncState, because: SyncWriteReason)
        /// Set `synchronous_standby_names` to this value.
        case setSynchronousStandbyNames(SynchronousNames)
        /// Restore the operator's configured `synchronous_standby_names`.
        case restoreConfiguredStandbyNames
        /// No change is needed.
        case noChangeNeeded
        /// No change is possible until the standbys have caught up.
        case waitForStandbys
    }

    package enum SyncWriteReason: Sendable, Hashable {
        /// Synchronous mode was enabled, and `/sync` is still empty (HA-177).
        case synchronousModeEnabled
        /// Synchronous mode was switched off (HA-176).
        case synchronousModeDisabled
        /// `/sync` names another member as the leader (HA-186).
        case syncKeyNamesOtherLeader(MemberName)
        /// `/sync` lists a standby that PostgreSQL does not wait for, or was written in another synchronous mode
        /// (HA-186, HA-192).
        case syncKeyDiffersFromPostgres
        /// A standby is about to stop being synchronous.
        case removingStandby
        /// An earlier write to `/sync` has an unknown outcome and might still be applied. This write changes the key's
        /// version, so that the earlier write fails.
        case invalidatingPendingWrite
        case standbyCaughtUp
        /// The quorum commit state machine requires this write to `/sync`.
        case quorumTransition
    }

    /// The last observed value of `synchronous_standby_names`.
    var observedStandbyNames: SynchronousNames?
    /// Caches the parsed value of the server's setting.
    var namesCache = SynchronousNamesCache()
    /// The value of `synchronous_standby_names` that this agent last set. While it is nil, a value set by the previous
    /// agent process might still take effect.
    private var lastSetStandbyNames: SynchronousNames?
    /// The `synchronous_standby_names` value that this agent last set, minus the confirmations that were added for
    /// impostors (non-member clients that stream under a member's name).
    var requestedStandbyNames: SynchronousNames? {
        lastSetStandbyNames?.subtractingConfirmations(forImpostors: namesUsedByOtherClients)
    }
    /// The member names under which non-member clients are also streaming from this server.
    package private(set) var namesUsedByOtherClients: [MemberName] = []
    /// The primary's end of WAL at the time when `observedStandbyNames` last changed. A standby that has reached this
    /// LSN has all earlier commits.
    var catchUpTarget = LSN.zero
    /// The standbys that have reached `catchUpTarget`. A standby stays in this set for as long as commits wait for it
    /// (HA-184).
    var caughtUpStandbys: Set<String> = []
    /// Whether a write to `/sync` with an unknown outcome might still be applied. The value is initially true, because
    /// the previous agent process might have sent such a write.
    private(set) var hasPendingSyncKeyWrite = true
    /// Whether the tracked state belongs to quorum commit. The state is reset when the mode changes.
    private var wasQuorumMode = false
    /// Tracks whether the standbys keep confirming WAL.
    package private(set) var stallDetector = StalledStandbyDetector()
    /// The unresponsive standbys that are not selected, because others can replace them.
    package private(set) var replacedStandbys: Set<String> = []
    /// Whether no eligible standby has been streaming since this member became the leader.
    private var isAwaitingFirstStandby = true
    private var streamingMembers = StreamingMembers()
    /// Whether commits block because strict mode is on and no eligible standby is streaming.
    package private(set) var lacksRequiredStandby = false
    /// Whether the ``SyncFallback`` in `/sync` remains valid after the last step, because that step lets no further member
    /// confirm commits.
    package private(set) var keepsFallback = false
    /// The key version from this agent's last write to `/sync`. DCS reads with an older version are ignored. A DCS
    /// restore does not block progress, because the agent then resets the whole `SynchronousReplication` state.
    package private(set) var lastWrittenSyncKeyVersion: KeyVersion?
    /// Whether this agent has attempted to write `/sync`.
    package private(set) var hasAttemptedSyncKeyWrite = false
    /// On a replica, whether `synchronous_standby_names` is already set, so that the very first commit after a
    /// promotion is synchronous.
    package var isPreparedForPromotion = false

    package init() {}

    /// Returns the next step.
    package mutating func nextStep(_ input: StepInput) -> Step {
        let found =
            input.settings.useSlots
            ? input.status.streams.filter { $0.isOtherClientUsingMemberName && $0.isStreaming } : []
        namesUsedByOtherClients = found.map(\.name)
        var members = input
        if !found.isEmpty { members.status.streams.removeAll(where: \.isOtherClientUsingMemberName) }
        let step = nextStepIgnoringOtherClients(members)
        if case .setSynchronousStandbyNames(let names) = step {
            return .setSynchronousStandbyNames(names.addingConfirmations(forImpostors: namesUsedByOtherClients))
        }
        return step
    }

    /// Returns the next step. `view` must not contain other clients that stream under a member's name.
    private mutating func nextStepIgnoringOtherClients(_ input: StepInput) -> Step {
        keepsFallback = false
        if let last = lastWrittenSyncKeyVersion?.number, let read = input.sync.version?.number, read < last {
            return .waitForStandbys
        }
        guard input.settings.managesSynchronousStandbys else {
            return input.sync.isEmpty && !(hasPendingSyncKeyWrite && hasAttemptedSyncKeyWrite)
                ? .restoreConfiguredStandbyNames : .writeSyncKey(.none, because: .synchronousModeDisabled)
        }
        // Do not write `/sync` if another member has replaced this member there in a sealed failover. Overwriting the
        // key would lose commits.
        if let leader = input.sync.leader, !leader.matches(input.me),
            input.members.contains(where: {
                $0.name.matches(leader) && $0.sealedFailoverStatus?.unreachableLeader == input.me
            })
        {
            return .waitForStandbys
        }
        stallDetector.update(input)
        streamingMembers.update(input)
        let countsVotes = input.settings.synchronousMode == .quorum || input.sync.quorum != 0
        if countsVotes != wasQuorumMode {
            wasQuorumMode = countsVotes
            observedStandbyNames = nil
            caughtUpStandbys = []
        }
        // A standby that reports this leader as unreachable confirms nothing, even if it is still listed as streaming.
        let unreachable = input.members.filter { $0.sealedFailoverStatus?.unreachableLeader == input.me }.map(
            \.name.lowercasedApplicationName)
        var stalled = stallDetector.stalled.union(unreachable)
        replacedStandbys = replaceableStandbys(input, stalled: stalled)
        stalled.formUnion(replacedStandbys)
        var picked = Self.selectStandbys(input, stalled: stalled)
        if !countsVotes { picked += Self.departingStandbys(input, replacedBy: picked, stalled: stalled) }
        if !picked.isEmpty { isAwaitingFirstStandby = false }
        lacksRequiredStandby = false
        guard input.settings.isSynchronousModeStrict,
            picked.allSatisfy({ stalled.contains($0.lowercasedApplicationName) })
        else { return nextStep(input, towards: picked) }
        let unlisted = streamingMembers.standbyNames(input)
        lacksRequiredStandby = picked.isEmpty && unlisted == nil
        let working = (unlisted?.names ?? []).filter { !stalled.contains($0.lowercasedApplicationName) }
        if input.keepsListedMembers(whileStreaming: working) {
            // An operator can override the setting, and commits then need no standby.
            let areCommitsBlocked = lacksRequiredStandby && !namesCache.parse(input.status.standbyNames).names.isEmpty
            keepsFallback = areCommitsBlocked && input.sync.fallback != nil
            if !input.sync.standbys.isEmpty {
                let step = nextStep(input, towards: input.sync.standbys)
                return step == .waitForStandbys ? .noChangeNeeded : step
            }
        }
        if !picked.isEmpty { return nextStep(input, towards: picked) }
        guard let unlisted, !input.settings.usesWildcardInStrictMode else { return nextStepWithoutStandby(input) }
        return nextStep(input, waitingForUnlisted: unlisted)
    }

    private mutating func nextStep(_ input: StepInput, towards standbys: [MemberName]) -> Step {
        wasQuorumMode
            ? nextStepInQuorumMode(input, QuorumGoal(input, standbys))
            : nextStepInPriorityMode(input, selectedStandbys: standbys)
    }

    /// Returns the next step in strict mode while members are streaming, but none of them qualifies for `/sync`.
    private mutating func nextStep(_ input: StepInput, waitingForUnlisted desired: SynchronousNames) -> Step {
        // Any of these members can confirm a commit without the others, so each must catch up before it is listed.
        (observedStandbyNames, caughtUpStandbys) = (nil, [])
        if let claim = stepToClaimSyncKey(input) { return claim }
        if !input.sync.standbys.isEmpty { return stepToWriteSyncKey(standbys: [], input, because: .removingStandby) }
        if hasPendingSyncKeyWrite { return stepToWriteSyncKey(standbys: [], input, because: .invalidatingPendingWrite) }
        let inForce = namesCache.parse(input.status.standbyNames).subtractingConfirmations(
            forImpostors: namesUsedByOtherClients)
        return desired.isEquivalent(to: inForce) && requestedStandbyNames == desired
            ? .noChangeNeeded : .setSynchronousStandbyNames(desired)
    }

    /// Returns the next step in strict mode while no eligible standby is streaming, and `/sync` retains none.
    private mutating func nextStepWithoutStandby(_ input: StepInput) -> Step {
        let inForce = namesCache.parse(input.status.standbyNames)
        func canBeSynchronous(_ name: MemberName) -> Bool {
            input.members.contains {
                $0.name.matches(name) && $0.tags.canBeSynchronous && input.sitePolicy.allows($0.site)
            }
        }
        // Keep the names that a promotion has set, so that commits resume as soon as one of these members connects.
        if input.sync.leader?.matches(input.me) == true, input.sync.standbys.isEmpty, inForce.listsOnlyMembers,
            namesUsedByOtherClients.isEmpty, requestedStandbyNames?.isEquivalent(to: inForce) == true,
            inForce.names.allSatisfy(canBeSynchronous), isAwaitingFirstStandby, !input.settings.usesWildcardInStrictMode
        {
            return .noChangeNeeded
        }
        let step = nextStep(input, towards: [])
        return step == .waitForStandbys ? .noChangeNeeded : step
    }

    private mutating func nextStepInPriorityMode(_ input: StepInput, selectedStandbys picked: [MemberName]) -> Step {
        let inForce = updateConfirmedStandbys(input)
        if let claim = stepToClaimSyncKey(input) { return claim }
        let listed = input.sync.standbys
        let kept = listed.filter { inForce.waitsFor($0) }
        if kept != listed { return stepToWriteSyncKey(standbys: kept, input, because: .syncKeyDiffersFromPostgres) }

        let staying = listed.filter { name in picked.contains { $0.matches(name) } }
        if staying != listed { return stepToWriteSyncKey(standbys: staying, input, because: .removingStandby) }
        let desired = desiredStandbyNames(for: picked, input.settings)
        if !desired.isEquivalent(to: inForce) || requestedStandbyNames != desired {
            return hasPendingSyncKeyWrite
                ? stepToWriteSyncKey(standbys: staying, input, because: .invalidatingPendingWrite)
                : .setSynchronousStandbyNames(desired)
        }

        let ready = picked.filter { caughtUpStandbys.contains($0.lowercasedApplicationName) }
        if ready.count != listed.count { return stepToWriteSyncKey(standbys: ready, input, because: .standbyCaughtUp) }
        return ready.count == picked.count ? .noChangeNeeded : .waitForStandbys
    }

    /// In strict mode, returns the setting that lets the streaming members confirm commits while `/sync` cannot be written,
    /// or nil to keep the setting. `/sync` must be known to list only this leader. No standby can then be elected, so
    /// it does not matter which of them has a commit.
    package mutating func standbyNamesWithoutDCS(_ input: StepInput) -> SynchronousNames? {
        guard input.settings.isSynchronousModeStrict, !input.settings.usesWildcardInStrictMode else { return nil }
        let others =
            input.settings.useSlots
            ? input.status.streams.filter { $0.isOtherClientUsingMemberName && $0.isStreaming } : []
        var members = input
        if !others.isEmpty { members.status.streams.removeAll(where: \.isOtherClientUsingMemberName) }
        streamingMembers.update(members)
        let inForce = namesCache.parse(input.status.standbyNames)
        guard let names = streamingMembers.standbyNames(members),
            inForce.names.count(where: { names.names.contains(where: $0.matches) })
                < max(1, inForce.requiredConfirmations)
        else { return nil }
        return names.addingConfirmations(forImpostors: others.map(\.name))
    }

    /// Records that a new `synchronous_standby_names` took effect. Standbys that `/sync` does not list yet must catch
    /// up to the current LSN first, because they might lack earlier commits.
    package mutating func recordStandbyNamesApplied(_ names: SynchronousNames) {
        (observedStandbyNames, lastSetStandbyNames, caughtUpStandbys) = (nil, names, [])
    }

    /// Records that a change of `synchronous_standby_names` could not be confirmed. PostgreSQL might already show the
    /// new value although commits do not wait for those standbys yet.
    package mutating func recordStandbyNamesUnconfirmed() {
        (lastSetStandbyNames, isPreparedForPromotion) = (nil, false)
    }

    /// Records the outcome of a write to `/sync`.
    package mutating func recordSyncKeyWrite(_ outcome: WriteOutcome) {
        hasAttemptedSyncKeyWrite = true
        switch outcome {
        case .written(let version):
            hasPendingSyncKeyWrite = false
            lastWrittenSyncKeyVersion = version
        case .unknown: hasPendingSyncKeyWrite = true
        case .conflict: break
        }
    }

    private func desiredStandbyNames(for picked: [MemberName], _ settings: ClusterSettings) -> SynchronousNames {
        if picked.isEmpty { return .withoutStandby(settings) }
        return .waitingForAll(of: picked)
    }

    func stepToWriteSyncKey(standbys: [MemberName], _ input: StepInput, because cause: SyncWriteReason) -> Step {
        .writeSyncKey(SyncState(leader: input.me, standbys: standbys.sorted()), because: cause)
    }

    /// Returns the write that makes this member the leader in `/sync`, or nil if it already is.
    func stepToClaimSyncKey(_ input: StepInput) -> Step? {
        if input.sync.leader?.matches(input.me) == true { return nil }
        let cause = input.sync.leader.map(SyncWriteReason.syncKeyNamesOtherLeader) ?? .synchronousModeEnabled
        return stepToWriteSyncKey(standbys: [], input, because: cause)
    }

    /// Records which standbys have caught up since commits started waiting for them (HA-182), and returns the effective
    /// setting.
    private mutating func updateConfirmedStandbys(_ input: StepInput) -> SynchronousNames {
        let inForce = namesCache.parse(input.status.standbyNames).subtractingConfirmations(
            forImpostors: namesUsedByOtherClients)
        if observedStandbyNames != inForce {
            observedStandbyNames = inForce
            catchUpTarget = input.status.endOfWAL
            caughtUpStandbys.formIntersection(inForce.names.map(\.lowercasedApplicationName))
        }
        for name in inForce.names where inForce.waitsFor(name) {
            let isListed = input.sync.leader?.matches(input.me) == true && input.sync.hasStandby(name)
            let hasCaughtUp = input.status.streams.contains {
                $0.name.matches(name) && $0.syncState == "sync"
                    && ($0.confirmedLSN(forSynchronousCommit: input.status.synchronousCommitLevel) ?? .zero)
                        >= catchUpTarget
            }
            if isListed || hasCaughtUp { caughtUpStandbys.insert(name.lowercasedApplicationName) }
        }
        return inForce
    }
}

/// Caches the parsed setting, which is read every second but rarely changes.
struct SynchronousNamesCache: Sendable, Hashable {
    private var text = ""
    private var names = SynchronousNames.noStandby

    mutating func parse(_ text: String) -> SynchronousNames {
        if text != self.text {
            self.text = text
            names = SynchronousNames(parsing: text) ?? .noStandby
        }
        return names
    }
}

extension SyncState {
    /// The state without its version, which the DCS assigns on write.
    package var unversioned: SyncState {
        var state = self
        state.version = nil
        return state
    }

    /// Returns the state with the field `cross_site_mode` set, which an empty key does not have (NEXT-037).
    package func recording(_ mode: CrossSiteMode?) -> SyncState {
        var state = self
        state.crossSiteMode = isEmpty ? nil : mode?.unlessDefault
        return state
    }

    /// Whether the leader's commits wait for the member, according to the DCS (HA-155).
    package func commitsWait(for name: MemberName, onLeader: MemberName?) -> Bool {
        guard let onLeader, self.leader?.matches(onLeader) == true else { return false }
        return !onLeader.matches(name) && hasStandby(name)
    }
}
