// Streams the lost transactions of all members to the output of `lost show`.

import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import PatroniWALRecovery

/// Writes the output incrementally, with at most one network read and one statement in memory.
struct LossExport {
    /// How long to wait for data. The decoder normally sends a line about once a second.
    private static let idleTimeout: Duration = .seconds(120)

    private let session: ControlSession
    private let write: (String) -> Void
    private var renderer: any LossRenderer
    /// All reasons why the output is incomplete.
    private(set) var gaps: [String]
    /// The tails that were written, and whether all their transactions were received.
    private var written: [(tail: LostTail, isWhole: Bool)] = []

    init(_ session: ControlSession, renderer: any LossRenderer, gaps: [String], write: @escaping (String) -> Void) {
        (self.session, self.renderer, self.gaps, self.write) = (session, renderer, gaps, write)
    }

    mutating func finish() { write(renderer.finish(gaps: gaps)) }

    /// Writes the transactions of one tail. `streams` is false for a member of an earlier version that does not support
    /// streaming.
    mutating func add(_ tail: LostTail, of member: Member, streams: Bool) async {
        write(renderer.begin(tail))
        // A replica can have received transactions that the promoted replica had not, so two members can have the same
        // ones. They must not be replayed twice.
        if written.contains(where: { $0.isWhole && $0.tail.contains(tail) }) { return write(renderer.endTail()) }
        var state = TailState(duplicateOf: written.first { $0.tail.overlaps(tail) }?.tail.member)
        var failure: String?
        if tail.directory == nil {
            failure = tail.problems.last ?? "its WAL was not kept"
        } else {
            do throws(HTTPFailure) {
                if streams {
                    failure = try await stream(tail, of: member, &state)
                } else {
                    failure = try await fetchLegacy(tail, of: member, &state)
                }
            } catch { failure = "could not get the transactions: \(error)" }
        }
        if let failure { write(render(.gap(failure), &state)) }
        let isWhole = state.gaps.isEmpty
        if state.inexact > 0 {
            write(render(.gap("transactions that are shown only as comments: \(state.inexact)"), &state))
        }
        write(renderer.endTail())
        gaps += state.gaps.map { "\(tail.member), timeline \(tail.timeline): \($0)" }
        if state.total > 0 { written.append((tail, isWhole)) }
    }

    private struct TailState {
        var duplicateOf: MemberName?
        var total = 0
        var inexact = 0
        var gaps: [String] = []
        var hasEnded = false
    }

    private mutating func render(_ event: LossEvent, _ state: inout TailState) -> String {
        switch event {
        case .begin(var transaction):
            if let other = state.duplicateOf { transaction.reasons.append("it might also be shown for \(other)") }
            state.total += 1
            if !transaction.isExact { state.inexact += 1 }
            return renderer.render(.begin(transaction))
        case .gap(let reason): state.gaps.append(reason)
        case .end: state.hasEnded = true
        case .setup, .statement, .commit, .progress: break
        }
        return renderer.render(event)
    }

    /// Streams the tail's transactions. Returns an error message if the stream ended early.
    private mutating func stream(
        _ tail: LostTail, of member: Member, _ state: inout TailState
    ) async throws(HTTPFailure) -> String? {
        let response = try await session.stream("lost?stream=\(tail.id)", from: member)
        var parser = LossEventParser()
        var message: [UInt8] = []
        let time = session.time
        // Time spent writing, for example to a pager, does not count towards the idle timeout.
        func startTimer() -> Task<Void, Never> {
            Task {
                await time.sleep(until: time.now + Self.idleTimeout)
                if !Task.isCancelled { response.close() }
            }
        }
        var timer = startTimer()
        defer { timer.cancel() }
        try await response.forEach { bytes in
            guard response.status == 200 else {
                message = bytes
                return false
            }
            timer.cancel()
            write(parser.parse(bytes).map { render($0, &state) }.joined())
            timer = startTimer()
            return !state.hasEnded && !parser.hasFailed && !session.terminal.hasFailedToWrite
        }
        if response.status != 200 { return String(decoding: message.prefix(300), as: UTF8.self) }
        return state.hasEnded ? nil : "the transfer was interrupted, or the decoder failed (see the member's log)"
    }

    private mutating func fetchLegacy(
        _ tail: LostTail, of member: Member, _ state: inout TailState
    ) async throws(HTTPFailure) -> String? {
        let answer = try await session.send(.get, "lost?changes", to: member, within: .seconds(60))
        guard let all = answer.json?["lost"]?.array else { return String(answer.text.prefix(300)) }
        let changes = all.compactMap { LostChanges(json: $0) }.first { $0.tail.id == tail.id }
        for transaction in changes?.transactions ?? [] {
            let events = [.begin(transaction)] + transaction.statements.map(LossEvent.statement) + [.commit]
            write(events.map { render($0, &state) }.joined())
        }
        return "the member runs an earlier version, whose output is not verified"
            + (changes?.problem.map { "; \($0)" } ?? "")
    }
}

extension LostTail {
    fileprivate func overlaps(_ other: LostTail) -> Bool {
        systemIdentifier == other.systemIdentifier && timeline == other.timeline && member != other.member
            && fork < other.end ?? other.fork && other.fork < end ?? fork
    }

    fileprivate func contains(_ other: LostTail) -> Bool {
        overlaps(other) && timelines.first == other.timelines.first && fork <= other.fork
            && other.end ?? other.fork <= end ?? fork
    }
}
