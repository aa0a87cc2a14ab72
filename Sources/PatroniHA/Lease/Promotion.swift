// From the leader key to a writable primary: which step comes when, and what a failure of each means.

import PatroniClusterModel

/// A promotion as a value: ask ``next()`` what to do, do it, tell ``learn(_:)``, until ``Step/finished(_:)``.
///
/// Order: the guards first, so that there is never a primary without them; then the operator's script; then the store once
/// more, as this machine may have stood still since the votes were counted; `/sync` before the promotion, so that no commit
/// is acknowledged that the next election would lose (HA-189); a number for the new timeline; PostgreSQL last.
package struct Promotion: Sendable, Hashable {
    package enum Step: Sendable, Hashable, Codable {
        /// The guards that end a primary with its lease must be active before there is a primary.
        case armGuards
        /// The operator's `pre_promote`.
        case runScript
        /// Has another member led since the votes were counted?
        case askStore
        /// Written only if `/sync` is still the version that the votes were counted by.
        case writeSync(SyncState, ifVersion: KeyVersion?)
        /// The standbys that the first commit waits for; nil: what the operator configured.
        case setNames(SynchronousNames?)
        /// The store gives each timeline number to one promotion only.
        case claimTimeline
        case promote(TimelineClaim)
        /// PostgreSQL was told to promote and did not succeed: it must not become a primary later.
        case stopServer
        case releaseKey
        /// Before another attempt: the store or PostgreSQL has just failed.
        case pause(Duration)
        case finished(Ending)

        private enum CodingKeys: String, CodingKey {
            case armGuards, runScript, askStore, writeSync, setNames, claimTimeline, promote, stopServer, releaseKey
            case pause, finished
        }
        private enum WriteSyncCodingKeys: String, CodingKey { case _0, ifVersion }

        /// Steps that make a primary, or write in the name of one, need a valid lease.
        package var needsLease: Bool {
            switch self {
            case .askStore, .writeSync, .claimTimeline, .promote: true
            case .setNames(let names): names == nil
            case .armGuards, .runScript, .stopServer, .releaseKey, .pause, .finished: false
            }
        }
    }

    package enum Event: Sendable, Hashable, Codable {
        case guardsArmed
        case guardsMissing(String)
        case scriptEnded
        case scriptFailed(String)
        /// No other member has led since. Carries how commits are confirmed now, and `/sync` as it was.
        case nobodyHasLed(Terms)
        case somebodyHasLed(String)
        case storeSilent(StoreFailure)
        /// `isOurs`: after a conflict the key already says what this member wanted to write.
        case syncWritten(WriteOutcome, isOurs: Bool)
        case namesSet
        case namesNotSet(String)
        case timelineClaimed(TimelineClaim)
        case timelineNotClaimed(String)
        case promoted
        case promotionFailed(String, wasTold: Bool)
        case serverStopped
        case serverNotStopped(String)
        case keyReleased
        case paused
        /// The lease has ended, or the task was called off.
        case refused(String)

        private enum CodingKeys: String, CodingKey {
            case guardsArmed, guardsMissing, scriptEnded, scriptFailed, nobodyHasLed, somebodyHasLed, storeSilent
            case syncWritten, namesSet, namesNotSet, timelineClaimed, timelineNotClaimed, promoted, promotionFailed
            case serverStopped, serverNotStopped, keyReleased, paused, refused
        }
        private enum SyncWrittenCodingKeys: String, CodingKey { case _0, isOurs }
        private enum PromotionFailedCodingKeys: String, CodingKey { case _0, wasTold }
    }

    /// What decides which standbys the first commit waits for.
    package struct Terms: Sendable, Hashable, Codable {
        package var me: MemberName
        package var isSynchronous: Bool
        package var isQuorum: Bool
        package var isStrict: Bool
        /// What `/sync` said when the votes were counted.
        package var sync: SyncState
        /// PostgreSQL 10 and newer.
        package var canWaitForAny: Bool

        private enum CodingKeys: String, CodingKey { case me, isSynchronous, isQuorum, isStrict, sync, canWaitForAny }

        package init(me: MemberName, settings: ClusterSettings, sync: SyncState, canWaitForAny: Bool) {
            self.me = me
            isSynchronous = settings.managesSynchronousStandbys
            isQuorum = settings.synchronousMode == .quorum
            isStrict = settings.isSynchronousModeStrict
            self.sync = sync
            self.canWaitForAny = canWaitForAny
        }

        /// With priorities only the new primary counts as synchronous at first; with quorum commit the other voters stay, and
        /// the old leader is not among them (HA-189, HA-190, HA-195).
        var takeover: QuorumTakeover {
            isQuorum
                ? QuorumTakeover(sync, me: me)
                : QuorumTakeover(SyncState(leader: me, standbys: [], version: sync.version), me: me)
        }

        /// What `/sync` is to say before the promotion.
        package var nextSync: SyncState { takeover.sync }

        /// Whether the very first commit must wait for a standby: strict mode requires it, or `/sync` lists standbys.
        var needsNames: Bool { isStrict || !takeover.sync.standbys.isEmpty }

        package var names: SynchronousNames {
            let takeover = takeover
            if takeover.count == 0 { return isStrict ? .anybody : .nobody }
            return canWaitForAny
                ? .any(takeover.count, of: takeover.names) : .first(takeover.count, of: takeover.names)
        }
    }

    package enum Ending: Sendable, Hashable, Codable {
        case succeeded
        /// The race begins anew: nothing is wrong with this server.
        case postponed(String)
        case failed(String)

        private enum CodingKeys: String, CodingKey { case succeeded, postponed, failed }
    }

    private var step = Step.armGuards
    private var terms: Terms?
    /// How the promotion ends once the key is released.
    private var ending = Ending.succeeded

    package init() {}

    /// What to do now. Asking again gives the same answer.
    package func next() -> Step { step }

    /// Takes in the result of a step. Events that come too late change nothing.
    package mutating func learn(_ event: Event) {
        switch (step, event) {
        case (.finished, _): break
        case (_, .refused(let why)): step = .finished(.failed(why))
        case (.armGuards, .guardsArmed): step = .runScript
        case (.armGuards, .guardsMissing(let why)): giveAway(.failed(why))
        case (.runScript, .scriptEnded): step = .askStore
        case (.runScript, .scriptFailed(let why)):
            giveAway(.failed("Promotion cancelled because the pre-promote script failed: \(why)"))
        case (.askStore, .nobodyHasLed(let terms)):
            self.terms = terms
            step = terms.isSynchronous ? .writeSync(terms.takeover.sync, ifVersion: terms.sync.version) : .setNames(nil)
        case (.askStore, .somebodyHasLed(let change)):
            giveAway(.postponed("somebody has led since the members were asked: \(change)"))
        case (.askStore, .storeSilent(let failure)):
            tryAgain("the store does not say whether somebody has led since: \(failure)")
        case (.writeSync, .syncWritten(let outcome, let isOurs)): syncWritten(outcome, isOurs)
        case (.setNames, .namesSet): step = .claimTimeline
        case (.setNames(let names), .namesNotSet(let why)) where names != nil && terms?.needsNames == true:
            tryAgain("synchronous_standby_names could not be set: \(why)", after: .seconds(1))
        case (.setNames, .namesNotSet): step = .claimTimeline
        case (.claimTimeline, .timelineClaimed(let claim)): step = .promote(claim)
        case (.claimTimeline, .timelineNotClaimed(let why)): tryAgain("the new timeline has no number yet: \(why)")
        case (.promote, .promoted): step = .finished(.succeeded)
        case (.promote, .promotionFailed(let why, let wasTold)):
            ending = .failed(why)
            step = wasTold ? .stopServer : .finished(ending)
        case (.stopServer, .serverStopped): step = .releaseKey
        // The key must stay: this server may still become a primary.
        case (.stopServer, .serverNotStopped): step = .finished(ending)
        case (.releaseKey, .keyReleased), (.pause, .paused): step = .finished(ending)
        default: break
        }
    }

    /// If another member has changed `/sync` since the race, this one may no longer be synchronous: no promotion, the race
    /// begins anew.
    private mutating func syncWritten(_ outcome: WriteOutcome, _ isOurs: Bool) {
        switch outcome {
        case .written: step = .setNames(terms?.names)
        case .conflict where isOurs: step = .finished(.postponed("an earlier write of the sync key has landed"))
        case .conflict: giveAway(.postponed("synchronous replication state was updated by somebody else"))
        case .unknown(let failure): tryAgain("the store did not say whether the sync key was written: \(failure)")
        }
    }

    private mutating func giveAway(_ ending: Ending) {
        self.ending = ending
        step = .releaseKey
    }

    private mutating func tryAgain(_ why: String, after delay: Duration = .milliseconds(200)) {
        ending = .postponed(why)
        step = .pause(delay)
    }
}
