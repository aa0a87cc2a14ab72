// Enforces the lease with the fencer process: keeps it running and passes it the deadline and the postmaster to kill.

import Logging
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import SystemPackage

/// Supervises the fencer and restarts it if it is killed.
///
/// With `fencer.mode: off`, a fencer runs only while a promotion is pending. A promotion request cannot be withdrawn,
/// so without a fencer the server could become a primary long after its agent has died and its lease has expired.
final class FencerGuard: Sendable {
    private struct State {
        var fencer: Fencer?
        /// The reason why the fencer could not be started.
        var problem: String?
        /// The postmaster that the fencer kills when the lease expires.
        var server: ProcessHandle?
        /// The reason why it is unknown whether a postmaster exists. Such a postmaster cannot be fenced.
        var doubt: String?
        /// The most recent warning, so that it is logged only once.
        var complaint: String?
        /// A fencing event from a previous fencer that the HA loop has not read yet.
        var news: Fencer.Strike?
        /// Whether a fencer must be running.
        var isWanted = true
        /// The most recent write limit, or nil until the agent has set one.
        var limit: LeaderLease.Limit?

        /// Whether the fencer has yet to confirm that it can see the postmaster.
        var isUnproven: Bool { server?.hasExited == false && fencer?.hasEnded == false && fencer?.seesServer == nil }

        /// Whether a postmaster that the fencer cannot kill is running or might be running.
        var isBlind: Bool { doubt != nil || fencer?.seesServer == false && server?.hasExited == false }

        /// The reason why PostgreSQL would not be fenced in time. A fencer that cannot see the postmaster counts as
        /// absent.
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

    /// Creates the guard and replaces any fencer that an earlier agent left running. `search` is the result of
    /// searching for a running server. This call blocks.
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

    /// Starts or stops the fencer if `fencer.mode` is off.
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

    /// Passes a postmaster to the fencer. Call this for every postmaster as soon as it exists.
    func guards(_ server: ProcessHandle) {
        state.withLock { state in
            state.server = server
            state.fencer?.guards(server)
        }
    }

    /// Records why it is unknown whether PostgreSQL is running. Pass nil if its state is known.
    func doubts(_ why: String?) { state.withLock { $0.doubt = why } }

    /// The reason why a required fencer is not working, or nil if it works or is optional. A fencer that has just been
    /// given its postmaster has up to one second to find it.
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

    /// The reason why a required fencer cannot kill the server, which must then not remain a primary. It is nil if the
    /// fencer is optional.
    var defect: String? {
        guard isRequired else { return nil }
        return state.withLock { state in
            state.isBlind ? state.gap.map { "fencer.mode is required: \($0)" } : nil
        }
    }

    /// The reason why no fencer is working, or nil if one is.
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
