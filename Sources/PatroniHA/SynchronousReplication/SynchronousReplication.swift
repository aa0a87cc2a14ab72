// Keeps `/sync` and `synchronous_standby_names` consistent, one step at a time.

import PatroniClusterModel
import PatroniSupport

/// Maintains the invariant that every member listed in `/sync` has every acknowledged commit and can be promoted
/// without data loss. It holds even after a failure between two steps, because the list shrinks before PostgreSQL waits
/// for fewer standbys, and grows only by standbys that PostgreSQL already waits for and that have caught up (HA-185).
/// This describes priority mode. ``QuorumState`` defines the steps for quorum commit.
package struct SynchronousReplication: Sendable, Hashable {
    /// The input for one step.
    package struct View: Sendable, Hashable {
        package var me: MemberName
        package var settings: ClusterSettings
        package var members: [Member]
        /// The contents of `/sync`.
        package var sync: SyncState
        package var status: SynchronousStatus
        package var now: Moment
        /// The deadline for standbys to reconnect to a primary that has just started (HA-191).
        package var graceUntil: Moment?

        package init(
            me: MemberName, settings: ClusterSettings, members: [Member], sync: SyncState, status: SynchronousStatus,
            now: Moment = Moment(nanoseconds: 0), graceUntil: Moment? = nil
        ) {
            self.me = me
            self.settings = settings
            self.members = members
            self.sync = sync
            self.status = status
            self.now = now
            self.graceUntil = graceUntil
        }
    }

    package enum Step: Sendable, Hashable {
        /// Write `/sync` if its version is still the one that was read.
        case publish(SyncState, because: Cause)
        /// Set `synchronous_standby_names` to this value.
        case setNames(SynchronousNames)
        /// Restore the operator's configured `synchronous_standby_names`.
        case useConfigured
        /// No change is needed.
        case steady
        /// Standbys have yet to catch up.
        case wait
    }

    package enum Cause: Sendable, Hashable {
        /// The key was empty (HA-177).
        case enabled
        /// The mode was switched off (HA-176).
        case disabled
        /// The key names another leader (HA-186).
        case otherLeader(MemberName)
        /// The key lists a standby that PostgreSQL does not wait for, or was written in another mode (HA-186, HA-192).
        case mismatch
        /// A standby is about to leave the set.
        case shrinking
        /// An earlier write with an unknown outcome might still be applied. This write changes the version, so that it
        /// fails.
        case settling
        case confirmed
        /// A step of quorum commit.
        case quorum
    }

    /// The last observed value of `synchronous_standby_names`.
    var seen: SynchronousNames?
    /// Caches the parsed value of the server's setting.
    var read = ReadNames()
    /// The value that this agent last set. Until it has set one, a value from an earlier agent might still take effect.
    private var ordered: SynchronousNames?
    /// The last value that was set, without the extra confirmations for impostors.
    var told: SynchronousNames? { ordered?.without(strangers) }
    /// The member names that other replication clients are also using on this server.
    package private(set) var strangers: [MemberName] = []
    /// The WAL end when `observedNames` last changed. A standby that has reached this LSN has all earlier commits.
    var mark = LSN.zero
    /// The standbys that have reached `catchUpTarget`. Each one stays in the set while commits wait for it (HA-184).
    var confirmed: Set<String> = []
    /// Whether a write with an unknown outcome might still be applied. It is initially true, because an earlier agent
    /// might have left one.
    private(set) var mayLand = true
    /// Whether the tracked state belongs to quorum commit. The state is reset when the mode changes.
    private var countedVotes = false
    /// Tracks whether the standbys keep confirming WAL.
    package private(set) var progress = ConfirmationProgress()
    /// The version of this agent's last write. Older versions are ignored. After a DCS restore, the agent replaces this
    /// whole value.
    package private(set) var lastWritten: KeyVersion?
    /// Whether this agent has attempted to write `/sync`.
    package private(set) var hasTried = false
    /// On a replica, whether the setting is prepared so that the very first commit after a promotion is synchronous.
    package var isReady = false

    package init() {}

    /// Returns the next step.
    package mutating func step(_ now: View) -> Step {
        let found = now.settings.useSlots ? now.status.streams.filter { $0.isStranger && $0.isStreaming } : []
        strangers = found.map(\.name)
        var members = now
        if !found.isEmpty { members.status.streams.removeAll(where: \.isStranger) }
        let step = next(members)
        if case .setNames(let names) = step { return .setNames(names.with(strangers)) }
        return step
    }

    /// Returns the next step for a view that has no impostors.
    private mutating func next(_ now: View) -> Step {
        if let last = lastWritten?.number, let read = now.sync.version?.number, read < last { return .wait }
        guard now.settings.managesSynchronousStandbys else {
            return now.sync.isEmpty && !(mayLand && hasTried)
                ? .useConfigured : .publish(.none, because: .disabled)
        }
        // Another member has taken over `/sync` from this one, so overwriting it would lose commits.
        if let leader = now.sync.leader, !leader.matches(now.me),
            now.members.contains(where: { $0.name.matches(leader) && $0.sealing?.missed == now.me })
        {
            return .wait
        }
        progress.note(now)
        let countsVotes = now.settings.synchronousMode == .quorum || now.sync.quorum != 0
        if countsVotes != countedVotes {
            countedVotes = countsVotes
            seen = nil
            confirmed = []
        }
        // A standby that reports this leader as unreachable confirms nothing, even if it is still listed as streaming.
        let unreachable = now.members.filter { $0.sealing?.missed == now.me }.map(\.name.folded)
        let picked = Self.pick(now, stalled: progress.stalled.union(unreachable))
        return countsVotes ? quorumStep(now, QuorumGoal(now, picked)) : priorityStep(now, picked)
    }

    private mutating func priorityStep(_ now: View, _ picked: [MemberName]) -> Step {
        let inForce = note(now)
        if let leader = now.sync.leader {
            if !leader.matches(now.me) { return publish([], now, .otherLeader(leader)) }
        } else {
            return publish([], now, .enabled)
        }
        let listed = now.sync.standbys
        let kept = listed.filter { inForce.waitsFor($0) }
        if kept != listed { return publish(kept, now, .mismatch) }

        let staying = listed.filter { name in picked.contains { $0.matches(name) } }
        if staying != listed { return publish(staying, now, .shrinking) }
        let wanted = wanted(picked, now.settings)
        if !wanted.means(inForce) || told != wanted {
            return mayLand ? publish(staying, now, .settling) : .setNames(wanted)
        }

        let ready = picked.filter { confirmed.contains($0.folded) }
        if ready.count != listed.count { return publish(ready, now, .confirmed) }
        return ready.count == picked.count ? .steady : .wait
    }

    /// Records that the setting took effect. Earlier commits might not be on any standby, so an unlisted standby must
    /// first catch up to this point.
    package mutating func namesWereSet(_ names: SynchronousNames) {
        (seen, ordered, confirmed) = (nil, names, [])
    }

    /// Records that the setting might be visible although it is unknown whether commits wait.
    package mutating func namesWereNotSet() { (ordered, isReady) = (nil, false) }

    /// Records the outcome of a write to `/sync`.
    package mutating func learned(_ outcome: WriteOutcome) {
        hasTried = true
        switch outcome {
        case .written(let version):
            mayLand = false
            lastWritten = version
        case .unknown: mayLand = true
        case .conflict: break
        }
    }

    /// With `synchronous_mode_strict` commits wait even when no standby is connected (HA-188).
    private func wanted(_ picked: [MemberName], _ settings: ClusterSettings) -> SynchronousNames {
        if picked.isEmpty { return settings.isSynchronousModeStrict ? .anybody : .nobody }
        return .all(picked)
    }

    func publish(_ standbys: [MemberName], _ now: View, _ cause: Cause) -> Step {
        .publish(SyncState(leader: now.me, standbys: standbys.sorted()), because: cause)
    }

    /// Records which standbys have caught up since commits started waiting for them (HA-182), and returns the effective
    /// setting.
    private mutating func note(_ now: View) -> SynchronousNames {
        let inForce = read.names(now.status.names).without(strangers)
        if seen != inForce {
            seen = inForce
            mark = now.status.position
            confirmed.formIntersection(inForce.names.map(\.folded))
        }
        for name in inForce.names where inForce.waitsFor(name) {
            let isListed = now.sync.leader?.matches(now.me) == true && now.sync.hasStandby(name)
            let hasCaughtUp = now.status.streams.contains {
                $0.name.matches(name) && $0.syncState == "sync"
                    && ($0.position(now.status.commitLevel) ?? .zero) >= mark
            }
            if isListed || hasCaughtUp { confirmed.insert(name.folded) }
        }
        return inForce
    }
}

/// Caches the parsed setting, which is read every second but rarely changes.
struct ReadNames: Sendable, Hashable {
    private var text = ""
    private var names = SynchronousNames.nobody

    mutating func names(_ text: String) -> SynchronousNames {
        if text != self.text {
            self.text = text
            names = SynchronousNames(parsing: text) ?? .nobody
        }
        return names
    }
}

extension SyncState {
    /// The state without its version, which the DCS assigns on write.
    package var unversioned: SyncState { SyncState(leader: leader, quorum: quorum, standbys: standbys) }

    /// Whether the leader's commits wait for the member, according to the DCS (HA-155).
    package func isWaiting(for name: MemberName, leader: MemberName?) -> Bool {
        guard let leader, self.leader?.matches(leader) == true else { return false }
        return !leader.matches(name) && hasStandby(name)
    }
}
