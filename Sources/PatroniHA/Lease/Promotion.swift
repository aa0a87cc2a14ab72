// The steps from acquiring the leader lock to a writable primary, and how a failure of each step is handled.

import PatroniClusterModel

/// A state machine for a promotion. Call ``nextStep()``, perform the step and record the resulting event. Repeat until
/// the step is ``Step/finished(_:)``.
///
/// The fencer and the watchdog are armed first, so that a primary never runs without them. Then the operator's
/// `pre_promote` script runs. The DCS is checked again, because this host might have been frozen since the election.
/// `/sync` is written before the promotion, so that the next election cannot lose an acknowledged commit (HA-189).
/// Finally a timeline ID is reserved and PostgreSQL is promoted.
package struct Promotion: Sendable, Hashable {
    package enum Step: Sendable, Hashable, Codable {
        /// Arm the fencer and the watchdog, which stop a primary when its lease expires. They must be active before the
        /// promotion.
        case armFencerAndWatchdog
        /// Run the operator's `pre_promote` script.
        case runPrePromoteScript
        /// Check in the DCS whether another member has been the leader since the election.
        case checkForInterveningLeader
        /// Write `/sync` if it still has the version that the election was based on.
        case writeSync(SyncState, ifVersion: KeyVersion?)
        /// Set `synchronous_standby_names`, so that the first commit waits for these standbys. Nil selects the value
        /// that the operator configured.
        case setSynchronousStandbyNames(SynchronousNames?)
        /// Reserve a timeline ID. The DCS assigns each ID to only one promotion.
        case reserveTimelineID
        case promote(TimelineIDReservation)
        /// Stop PostgreSQL after a failed promotion request, so that it cannot become a primary later.
        case stopServer
        case releaseLock
        /// Wait before another attempt, because the DCS or PostgreSQL has just failed.
        case waitBeforeRetry(Duration)
        case finished(Outcome)

        private enum CodingKeys: String, CodingKey {
            case armFencerAndWatchdog = "armGuards", runPrePromoteScript = "runScript", checkForInterveningLeader =
                "askStore", writeSync,
                setSynchronousStandbyNames = "setNames", reserveTimelineID = "claimTimeline", promote, stopServer,
                releaseLock = "releaseKey"
            case waitBeforeRetry = "pause", finished
        }
        private enum WriteSyncCodingKeys: String, CodingKey { case _0, ifVersion }

        /// Whether the step needs a valid lease because it creates a primary or writes on behalf of one.
        package var needsLease: Bool {
            switch self {
            case .checkForInterveningLeader, .writeSync, .reserveTimelineID, .promote: true
            case .setSynchronousStandbyNames(let names): names == nil
            case .armFencerAndWatchdog, .runPrePromoteScript, .stopServer, .releaseLock, .waitBeforeRetry, .finished:
                false
            }
        }
    }

    package enum Event: Sendable, Hashable, Codable {
        case fencerAndWatchdogArmed
        case fencerOrWatchdogNotArmed(String)
        case prePromoteScriptSucceeded
        case prePromoteScriptFailed(String)
        /// No other member has been the leader since the election. The associated value holds the current replication
        /// mode, and the contents of `/sync` at the time of the election.
        case noInterveningLeader(SynchronousReplicationInputs)
        case interveningLeader(String)
        case dcsUnreachable(DCSError)
        /// The write to `/sync` has finished. `isOurs` is true if the write reported a conflict although the key
        /// already has the value that this member tried to write.
        case syncWritten(WriteOutcome, isOurs: Bool)
        case standbyNamesSet
        case standbyNamesNotSet(String)
        case timelineIDReserved(TimelineIDReservation)
        case timelineIDNotReserved(String)
        case promoted
        case promotionFailed(String, wasTold: Bool)
        case serverStopped
        case serverNotStopped(String)
        case lockReleased
        case retryDelayElapsed
        /// The step was not performed, because the lease has expired or the job was cancelled.
        case leaseExpiredOrJobCancelled(String)

        private enum CodingKeys: String, CodingKey {
            case fencerAndWatchdogArmed = "guardsArmed", fencerOrWatchdogNotArmed = "guardsMissing",
                prePromoteScriptSucceeded = "scriptEnded", prePromoteScriptFailed = "scriptFailed",
                noInterveningLeader = "nobodyHasLed",
                interveningLeader = "somebodyHasLed", dcsUnreachable = "storeSilent"
            case syncWritten, standbyNamesSet = "namesSet", standbyNamesNotSet = "namesNotSet", timelineIDReserved =
                "timelineClaimed",
                timelineIDNotReserved = "timelineNotClaimed", promoted, promotionFailed
            case serverStopped, serverNotStopped, lockReleased = "keyReleased", retryDelayElapsed = "paused",
                leaseExpiredOrJobCancelled = "refused"
        }
        private enum SyncWrittenCodingKeys: String, CodingKey { case _0, isOurs }
        private enum PromotionFailedCodingKeys: String, CodingKey { case _0, wasTold }
    }

    /// The inputs that determine which standbys the first commit waits for.
    package struct SynchronousReplicationInputs: Sendable, Hashable, Codable {
        package var me: MemberName
        package var isSynchronous: Bool
        package var isQuorum: Bool
        package var isStrict: Bool
        /// The contents of `/sync` at the time of the election, without the standbys that `synchronous_cross_site` does
        /// not allow for the new primary.
        package var sync: SyncState
        /// Whether the server supports `ANY n (...)`, as PostgreSQL 10 and later do.
        package var supportsQuorumCommit: Bool
        /// In strict mode, the members that can confirm the first commits if `/sync` retains no standby. It is nil if
        /// commits wait for `*` instead.
        private var possibleStandbys: [MemberName]?
        /// In strict mode, another member that has every commit from before the promotion.
        private var formerLeader: MemberName?

        private enum CodingKeys: String, CodingKey {
            case me, isSynchronous, isQuorum, isStrict, sync, supportsQuorumCommit = "canWaitForAny", possibleStandbys
            case formerLeader
        }

        package init(
            me: MemberName, site: Site? = nil, members: [Member] = [], settings: ClusterSettings, sync: SyncState,
            supportsQuorumCommit: Bool, hasDCSLostChanges: Bool = false
        ) {
            self.me = me
            isSynchronous = settings.managesSynchronousStandbys
            isQuorum = settings.synchronousMode == .quorum
            isStrict = settings.isSynchronousModeStrict
            self.sync = sync
            self.supportsQuorumCommit = supportsQuorumCommit
            // A standby that was remote for the old primary can be local for the new one.
            let policy = CrossSitePolicy(settings.crossSiteMode, primarySite: site)
            self.sync.standbys.removeAll { name in
                !name.matches(me) && !policy.allows(members.first { $0.name.matches(name) }?.site)
            }
            guard isStrict, !settings.usesWildcardInStrictMode else { return }
            let old = sync.includingFallback
            let hasEveryCommit = old.quorum == 0 || old.standbys.count == 1
            let holders = ([old.leader].compactMap(\.self) + (hasEveryCommit ? old.standbys : [])).filter {
                !$0.matches(me)
            }
            let allowed = members.filter { !$0.name.matches(me) && $0.tags.canBeSynchronous && policy.allows($0.site) }
            let runningHolder = allowed.first {
                $0.isRunning && $0.isEligibleForPromotion && sync.hasStandby($0.name)
                    && holders.contains(where: $0.name.matches)
            }
            let holder = runningHolder?.name ?? holders.first
            formerLeader = hasDCSLostChanges ? nil : holder
            // Any other replica might be ahead of this one. PostgreSQL would take the LSN that it reports on the old
            // timeline as the confirmation of new commits.
            possibleStandbys = allowed.map(\.name).filter { holder?.matches($0) == true }
        }

        /// The synchronous replication state after the promotion. In priority mode, `/sync` lists only the new primary
        /// at first. With quorum commit, the other voters stay listed, but the old leader is removed (HA-189, HA-190,
        /// HA-195).
        var syncStateAfterPromotion: QuorumStateAfterPromotion {
            isQuorum
                ? QuorumStateAfterPromotion(sync, me: me)
                : QuorumStateAfterPromotion(SyncState(leader: me, standbys: [], version: sync.version), me: me)
        }

        /// The value to write to `/sync` before the promotion. If the other voters are one too few for an election, the
        /// former leader can supply the last vote, because the first commits wait for one of those voters. In strict mode,
        /// the former leader always stays listed, together with the members that can confirm the first commits.
        package var syncValueToWrite: SyncState {
            var value = syncStateAfterPromotion.sync
            if isQuorum, sync.quorum > 0, sync.quorum == sync.standbys.count - 1 {
                value.fallback = SyncFallback(replacing: sync, with: me)
            }
            if let formerLeader, value.includingFallback.standbys.isEmpty {
                value.fallback = SyncFallback(
                    formerLeader: formerLeader, newLeader: me,
                    confirming: standbyNames.isPlaceholder ? [] : standbyNames.names)
            }
            return value
        }

        /// Whether the very first commit must wait for a standby, because strict mode is on or `/sync` lists standbys.
        var needsSynchronousStandby: Bool { isStrict || !syncValueToWrite.includingFallback.standbys.isEmpty }

        package var standbyNames: SynchronousNames {
            let takeover = syncStateAfterPromotion
            if takeover.requiredConfirmations == 0 {
                guard isStrict else { return .noStandby }
                guard let possibleStandbys else { return .anyStandby }
                let method: SynchronousNames.Method = isQuorum && supportsQuorumCommit ? .any : .first
                return possibleStandbys.isEmpty
                    ? .placeholder(method) : SynchronousNames(method, 1, possibleStandbys.sorted())
            }
            return supportsQuorumCommit
                ? .any(takeover.requiredConfirmations, of: takeover.standbyNames)
                : .first(takeover.requiredConfirmations, of: takeover.standbyNames)
        }
    }

    package enum Outcome: Sendable, Hashable, Codable {
        case succeeded
        /// The promotion did not take place for a reason that does not disqualify this server, such as a DCS error. The
        /// leader race starts again.
        case postponed(String)
        case failed(String)

        private enum CodingKeys: String, CodingKey { case succeeded, postponed, failed }
    }

    private var step = Step.armFencerAndWatchdog
    private var synchronousInputs: SynchronousReplicationInputs?
    /// The outcome to report after the remaining cleanup steps.
    private var finalOutcome = Outcome.succeeded

    package init() {}

    /// Returns the next step. Calling it again returns the same step.
    package func nextStep() -> Step { step }

    /// Records the result of a step. Late events are ignored.
    package mutating func record(_ event: Event) {
        switch (step, event) {
        case (.finished, _): break
        case (_, .leaseExpiredOrJobCancelled(let why)): step = .finished(.failed(why))
        case (.armFencerAndWatchdog, .fencerAndWatchdogArmed): step = .runPrePromoteScript
        case (.armFencerAndWatchdog, .fencerOrWatchdogNotArmed(let why)): releaseLockAndFinish(with: .failed(why))
        case (.runPrePromoteScript, .prePromoteScriptSucceeded): step = .checkForInterveningLeader
        case (.runPrePromoteScript, .prePromoteScriptFailed(let why)):
            releaseLockAndFinish(with: .failed("Promotion cancelled because the pre-promote script failed: \(why)"))
        case (.checkForInterveningLeader, .noInterveningLeader(let terms)):
            self.synchronousInputs = terms
            // A key from an earlier synchronous period would be trusted again if that mode were enabled.
            step =
                terms.isSynchronous || !terms.sync.isEmpty
                ? .writeSync(terms.isSynchronous ? terms.syncValueToWrite : .none, ifVersion: terms.sync.version)
                : .setSynchronousStandbyNames(nil)
        case (.checkForInterveningLeader, .interveningLeader(let change)):
            releaseLockAndFinish(with: .postponed("another member has been the leader since the election: \(change)"))
        case (.checkForInterveningLeader, .dcsUnreachable(let failure)):
            postponePromotion(because: "the agent could not check the DCS for a newer leader: \(failure)")
        case (.writeSync, .syncWritten(let outcome, let isOurs)): handleSyncWrite(outcome, isOurs)
        case (.setSynchronousStandbyNames, .standbyNamesSet): step = .reserveTimelineID
        case (.setSynchronousStandbyNames(let names), .standbyNamesNotSet(let why))
        where names != nil && synchronousInputs?.needsSynchronousStandby == true:
            postponePromotion(
                because: "the agent could not set synchronous_standby_names: \(why)", retryAfter: .seconds(1))
        case (.setSynchronousStandbyNames, .standbyNamesNotSet): step = .reserveTimelineID
        case (.reserveTimelineID, .timelineIDReserved(let claim)): step = .promote(claim)
        case (.reserveTimelineID, .timelineIDNotReserved(let why)):
            postponePromotion(because: "the agent could not reserve the next timeline ID in the DCS: \(why)")
        case (.promote, .promoted): step = .finished(.succeeded)
        case (.promote, .promotionFailed(let why, let wasTold)):
            finalOutcome = .failed(why)
            step = wasTold ? .stopServer : .finished(finalOutcome)
        case (.stopServer, .serverStopped): step = .releaseLock
        // If PostgreSQL could not be stopped, keep the leader lock, because this server might still become a primary.
        case (.stopServer, .serverNotStopped): step = .finished(finalOutcome)
        case (.releaseLock, .lockReleased), (.waitBeforeRetry, .retryDelayElapsed): step = .finished(finalOutcome)
        default: break
        }
    }

    /// Handles the outcome of writing `/sync`. If another member changed the key since the leader race, this member
    /// might no longer be a synchronous standby, so the promotion is abandoned and the race starts again.
    private mutating func handleSyncWrite(_ outcome: WriteOutcome, _ isOurs: Bool) {
        switch outcome {
        case .written:
            step = .setSynchronousStandbyNames(synchronousInputs.flatMap { $0.isSynchronous ? $0.standbyNames : nil })
        case .conflict where isOurs:
            step = .finished(
                .postponed("an earlier write from this member reached the DCS late and changed the /sync key"))
        case .conflict:
            releaseLockAndFinish(with: .postponed("synchronous replication state was updated by somebody else"))
        case .unknown(let failure):
            postponePromotion(because: "the agent could not determine whether the /sync key was written: \(failure)")
        }
    }

    private mutating func releaseLockAndFinish(with ending: Outcome) {
        self.finalOutcome = ending
        step = .releaseLock
    }

    private mutating func postponePromotion(because why: String, retryAfter delay: Duration = .milliseconds(200)) {
        finalOutcome = .postponed(why)
        step = .waitBeforeRetry(delay)
    }
}
