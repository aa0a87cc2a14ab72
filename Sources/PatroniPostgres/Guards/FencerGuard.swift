// The fencer as the guard of the lease: keeps it running, and tells it the deadline and which postmaster it is to end.

import Logging
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import SystemPackage

/// Starts another fencer when one is killed.
///
/// With `fencer.mode: off` a fencer runs only while a promotion is pending. A request cannot be withdrawn, so without a fencer
/// the server could open as a primary long after both its agent and its lease are gone.
final class FencerGuard: Sendable {
    private struct State {
        var fencer: Fencer?
        /// Why there is no fencer.
        var problem: String?
        /// The postmaster that the fencer is to end.
        var server: ProcessHandle?
        /// Why it is not known whether there is a postmaster: then it can't be ended, either.
        var doubt: String?
        /// The problem that the agent's log has reported already.
        var complaint: String?
        /// What an earlier agent's fencer has done, until the loop has read it.
        var news: Fencer.Strike?
        /// Whether a fencer has to run.
        var isWanted = true
        /// The last limit from the agent; nil until it has set one.
        var limit: LeaderLease.Limit?

        /// The fencer has yet to look for its postmaster.
        var isUnproven: Bool { server?.hasExited == false && fencer?.hasEnded == false && fencer?.seesServer == nil }

        /// There is a postmaster, or may be one, that the fencer couldn't end.
        var isBlind: Bool { doubt != nil || fencer?.seesServer == false && server?.hasExited == false }

        /// Why PostgreSQL would not be ended in time. A fencer that can't see the postmaster can't end it, so it counts as none.
        var gap: String? {
            if let problem { return "no fencer: \(problem)" }
            if fencer?.hasEnded == true { return "the fencer is gone" }
            if let doubt { return "no fencer: \(doubt)" }
            guard isBlind, let server else { return nil }
            return "no fencer: \(Fencer.obstacle(to: server) ?? "it can't see PostgreSQL (pid \(server.pid))")"
        }
    }

    private let directory: FilePath
    private let isRequired: Bool
    private let isOff: Bool
    private let log: Logger
    private let state = Mutex(State())

    /// `search`: whether a server runs already. Blocking: looks for an earlier agent's fencer and replaces it.
    init(_ mode: FencerMode, dataDirectory: FilePath, search: PostmasterSearch, log: Logger) {
        directory = dataDirectory
        isRequired = mode == .required
        isOff = mode == .off
        self.log = log
        state.withLock { state in
            switch search {
            case .found(let postmaster): state.server = postmaster.process
            case .unclear(let why): state.doubt = why
            case .stopped: break
            }
            state.isWanted = !isOff || FileReading.exists(PromotionMarker.path(in: dataDirectory))
            if state.isWanted { start(&state) }
        }
    }

    /// Starts or ends the fencer if `fencer.mode` is off.
    func setPromotionPending(_ isPending: Bool) {
        guard isOff else { return }
        state.withLock { state in
            guard state.isWanted != isPending else { return }
            state.isWanted = isPending
            if isPending {
                start(&state)
                if let limit = state.limit { state.fencer?.limit(to: limit.end.map { $0 - Fencing.margin }) }
            } else {
                state.news = state.fencer?.strike ?? state.news
                state.fencer.take()?.end()
            }
        }
    }

    func allowWrites(until end: Moment?) {
        state.withLock { state in
            state.limit = end.map(LeaderLease.Limit.until) ?? .unlimited
            guard state.isWanted else { return }
            if state.fencer?.hasEnded != false, end != nil { start(&state) }
            state.fencer?.limit(to: end.map { $0 - Fencing.margin })
            complain(&state)
        }
    }

    func holdsWrites(from moment: Moment?) { state.withLock { $0.fencer?.expectHold(from: moment) } }

    /// Called for every postmaster as soon as it exists.
    func guards(_ server: ProcessHandle) {
        state.withLock { state in
            state.server = server
            state.fencer?.guards(server)
        }
    }

    /// Why it is not known whether PostgreSQL runs; nil: it is.
    func doubts(_ why: String?) { state.withLock { $0.doubt = why } }

    /// Nil unless a fencer is required. One that was just told of its postmaster gets a moment to find it.
    var obstacle: String? {
        get async {
            guard isRequired else { return nil }
            let time = SystemTime()
            let end = time.now + .seconds(1)
            while state.withLock({ $0.isUnproven }), time.now < end {
                await time.sleep(until: time.now + .milliseconds(5))
            }
            return state.withLock { state in
                let gap = state.gap ?? (state.isUnproven ? "the fencer has not found PostgreSQL yet" : nil)
                return gap.map { "fencer.mode is required, and there is none: \($0)" }
            }
        }
    }

    /// Nil unless a fencer is required: a server that it can't end must not go on as a primary.
    var defect: String? {
        guard isRequired else { return nil }
        return state.withLock { state in
            state.isBlind ? state.gap.map { "fencer.mode is required: \($0)" } : nil
        }
    }

    /// Why there is no working fencer.
    var gap: String? { isOff ? "fencer.mode is off" : state.withLock { $0.gap } }

    func newStrike() -> GuardStrike? {
        state.withLock { state in
            let strike = state.fencer?.strike ?? state.news
            state.fencer?.forgetStrike()
            state.news = nil
            return strike.map { GuardStrike(at: $0.at, processes: $0.processes) }
        }
    }

    private func start(_ state: inout State) {
        if state.fencer != nil { log.error("the fencer is gone, starting another one") }
        do throws(PatroniPlatform.Errno) {
            let (fencer, earlier) = try Fencer.start(guarding: FileReading.placeOf(directory), server: state.server)
            (state.fencer, state.news, state.problem) = (fencer, earlier, nil)
        } catch {
            if state.problem == nil { log.warning("no fencer: \(error). \(Self.consequence)") }
            (state.fencer, state.problem) = (nil, "\(error)")
        }
    }

    private func complain(_ state: inout State) {
        guard state.isBlind, let gap = state.gap, gap != state.complaint else { return }
        state.complaint = gap
        log.warning("\(gap). \(Self.consequence)")
    }

    private static let consequence =
        "When this agent hangs, PostgreSQL may accept writes beside another primary"
}
