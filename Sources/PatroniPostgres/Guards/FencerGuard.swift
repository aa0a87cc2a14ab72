// Manages the fencer, a separate process that kills PostgreSQL when the leader's lease expires. This code keeps the
// fencer running and passes it the deadline and the postmaster to kill.

import Logging
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import SystemPackage

/// Supervises the fencer process and restarts it if it is killed.
///
/// With `fencer.mode: off`, a fencer still runs while a promotion is pending. A promotion request cannot be withdrawn,
/// so without a fencer PostgreSQL could become a primary long after its agent has died and its lease has expired.
final class FencerGuard: Sendable {
    private struct State {
        var fencer: Fencer?
        /// The reason why the fencer could not be started.
        var startError: String?
        /// The postmaster that the fencer kills when the lease expires.
        var postmaster: ProcessHandle?
        /// The reason why the agent could not determine whether a postmaster is running, or nil if it could. The fencer
        /// cannot kill an unidentified postmaster.
        var postmasterLookupError: String?
        /// The most recent warning, so that it is logged only once.
        var lastWarning: String?
        /// The record that a previous fencer process killed PostgreSQL. It is kept until the HA loop has read it.
        var unreportedKill: Fencer.KillRecord?
        /// Whether a fencer must be running.
        var isEnabled = true
        /// The time until which PostgreSQL is allowed to accept writes, or nil if the agent has not set a limit yet.
        var writesAllowedUntil: LeaderLease.Deadline?

        /// Whether the fencer has yet to confirm that it can see the postmaster.
        var isFencerStillLocatingPostmaster: Bool {
            postmaster?.hasExited == false && fencer?.hasExited == false && fencer?.canKillPostmaster == nil
        }

        /// Whether PostgreSQL might be running while the fencer is unable to kill it.
        var isServerUnfenceable: Bool {
            postmasterLookupError != nil || fencer?.canKillPostmaster == false && postmaster?.hasExited == false
        }

        /// The reason why the fencer could not kill PostgreSQL when the lease expires, or nil if it could. For example,
        /// the fencer is not running or cannot see the postmaster.
        var unavailabilityReason: String? {
            if let startError { return "could not start the fencer: \(startError)" }
            if fencer?.hasExited == true { return "the fencer process has exited (the fencer prevents split-brain)" }
            if let postmasterLookupError { return "the fencer cannot find the postmaster: \(postmasterLookupError)" }
            guard isServerUnfenceable, let postmaster else { return nil }
            return
                """
                the fencer cannot kill PostgreSQL: \
                \(Fencer.reasonCannotKill(postmaster) ?? "PID \(postmaster.pid) is not visible")
                """
        }
    }

    private let directory: FilePath
    private let isRequired: Bool
    private let isOff: Bool
    private let log: Logger
    private let state = Mutex(State())

    /// Creates the supervisor and replaces any fencer that the previous agent process left running. `search` is the
    /// result of searching for a running postmaster. This call blocks.
    init(_ mode: FencerMode, dataDirectory: FilePath, search: PostmasterSearch, log: Logger) {
        directory = dataDirectory
        isRequired = mode == .required
        isOff = mode == .off
        self.log = log
        state.withLock { state in
            switch search {
            case .found(let postmaster): state.postmaster = postmaster.process
            case .inconclusive(let reason): state.postmasterLookupError = reason
            case .stopped: break
            }
            state.isEnabled = !isOff || FileReading.exists(PromotionMarker.path(in: dataDirectory))
            if state.isEnabled { return start(&state) }
            Fencer.terminateAll(guarding: FileReading.resolvingLinksInExistingPart(of: dataDirectory))
        }
    }

    /// If `fencer.mode` is off, starts a fencer when a promotion becomes pending and stops it afterwards. In the other
    /// modes, this method does nothing.
    func setPromotionPending(_ isPending: Bool) {
        guard isOff else { return }
        state.withLock { state in
            guard state.isEnabled != isPending else { return }
            state.isEnabled = isPending
            if isPending {
                start(&state)
                if let limit = state.writesAllowedUntil {
                    state.fencer?.setDeadline(limit.end.map { $0 - Fencing.marginBeforeLeaseExpiry })
                }
            } else {
                state.unreportedKill = state.fencer?.lastKill ?? state.unreportedKill
                state.fencer.take()?.terminate()
            }
        }
    }

    func allowWrites(until end: Moment?) {
        state.withLock { state in
            state.writesAllowedUntil = end.map(LeaderLease.Deadline.until) ?? .unlimited
            guard state.isEnabled else { return }
            if state.fencer?.hasExited != false, end != nil { start(&state) }
            state.fencer?.setDeadline(end.map { $0 - Fencing.marginBeforeLeaseExpiry })
            warnIfUnfenceable(&state)
        }
    }

    var deadline: Moment? { state.withLock { $0.fencer?.deadline } }

    func expectSuspension(from moment: Moment?) { state.withLock { $0.fencer?.expectPostgresSuspended(from: moment) } }

    func takeSuspension() -> Bool { state.withLock { $0.fencer?.takeSuspension() ?? false } }

    /// See ``Fencer/setKillDelay(_:)``.
    func setKillDelay(_ delay: Duration) { state.withLock { $0.fencer?.setKillDelay(delay) } }

    /// Sets the postmaster that the fencer kills when the lease expires. Call this as soon as a postmaster is started
    /// or found.
    func setPostmaster(_ server: ProcessHandle) {
        state.withLock { state in
            state.postmaster = server
            state.fencer?.setPostmaster(server)
        }
    }

    /// Records why it is unknown whether PostgreSQL is running. Pass nil if its state is known.
    func setPostmasterLookupError(_ reason: String?) { state.withLock { $0.postmasterLookupError = reason } }

    /// The reason why a required fencer is not working, or nil if it works or is optional. If the fencer has just been
    /// given a postmaster, reading this property waits up to one second for the fencer to find that process.
    var requiredFencerProblem: String? {
        get async {
            guard isRequired else { return nil }
            let time = SystemClock()
            let end = time.now + .seconds(1)
            while state.withLock({ $0.isFencerStillLocatingPostmaster }), time.now < end {
                await time.sleep(until: time.now + .milliseconds(5))
            }
            return state.withLock { state in
                let gap =
                    state.unavailabilityReason
                    ?? (state.isFencerStillLocatingPostmaster ? "the fencer has not found the postmaster yet" : nil)
                return gap.map { "fencer.mode is \"required\", but \($0)" }
            }
        }
    }

    /// The reason why the primary must step down: a fencer is required but cannot kill PostgreSQL. Nil if the fencer
    /// can kill PostgreSQL or is optional.
    var stepDownReason: String? {
        guard isRequired else { return nil }
        return state.withLock { state in
            state.isServerUnfenceable
                ? state.unavailabilityReason.map { "fencer.mode is \"required\", but \($0)" } : nil
        }
    }

    /// The reason why no fencer is working, or nil if one is.
    var unavailabilityReason: String? { isOff ? "fencer.mode is off" : state.withLock { $0.unavailabilityReason } }

    func takeFencingEvent() -> FencingEvent? {
        state.withLock { state in
            let strike = state.fencer?.lastKill ?? state.unreportedKill
            state.fencer?.clearLastKill()
            state.unreportedKill = nil
            return strike.map { FencingEvent(at: $0.killedAt, terminatedProcessCount: $0.killedProcessCount) }
        }
    }

    private func start(_ state: inout State) {
        if state.fencer != nil {
            log.error("the fencer process exited unexpectedly, restarting it (the fencer prevents split-brain)")
        }
        do throws(PatroniPlatform.Errno) {
            let (fencer, earlier) = try Fencer.start(
                guarding: FileReading.resolvingLinksInExistingPart(of: directory), server: state.postmaster)
            (state.fencer, state.unreportedKill, state.startError) = (fencer, earlier, nil)
        } catch {
            if state.startError == nil {
                log.warning("could not start the fencer: \(error); \(Self.splitBrainWarning)")
            }
            (state.fencer, state.startError) = (nil, "\(error)")
        }
    }

    private func warnIfUnfenceable(_ state: inout State) {
        guard state.isServerUnfenceable, let gap = state.unavailabilityReason, gap != state.lastWarning else { return }
        state.lastWarning = gap
        log.warning("\(gap); \(Self.splitBrainWarning)")
    }

    private static let splitBrainWarning =
        "split-brain is possible if this agent hangs"
}
