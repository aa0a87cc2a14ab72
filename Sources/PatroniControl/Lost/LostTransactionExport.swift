// Streams the lost transactions of all members to the output of `lost show`.

import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import PatroniWALRecovery

/// Writes lost transactions to the output as they arrive. At most one network buffer and one SQL statement are held in
/// memory.
struct LostTransactionExport {
    /// How long to wait for more data from a member. The member's WAL decoder normally sends a line about once a
    /// second.
    private static let idleTimeout: Duration = .seconds(120)

    private let session: ControlSession
    private let write: (String) -> Void
    private var renderer: any LostTransactionRenderer
    /// All reasons why the output is incomplete.
    private(set) var incompletenessReasons: [String]
    /// The diverged WAL ranges that have been written to the output so far. `isWhole` is true if all transactions of
    /// the range were received.
    private var exportedWAL: [(tail: DivergedWAL, isWhole: Bool)] = []

    init(
        _ session: ControlSession, renderer: any LostTransactionRenderer, incompletenessReasons: [String],
        write: @escaping (String) -> Void
    ) {
        (self.session, self.renderer, self.incompletenessReasons, self.write) = (
            session, renderer, incompletenessReasons, write
        )
    }

    mutating func finish() { write(renderer.finish(gaps: incompletenessReasons)) }

    /// Writes the transactions in one member's diverged WAL. `streams` is false if the member runs an older agent
    /// version that cannot stream them.
    mutating func exportTransactions(in tail: DivergedWAL, of member: Member, streams: Bool) async {
        write(renderer.begin(tail))
        // Skip this WAL range if its transactions were already exported from another member, so that they are not
        // replayed twice. This happens if a replica also received the WAL that the failover lost.
        if let exported = exportedWAL.first(where: { $0.isWhole && $0.tail.contains(tail) }) {
            write(renderer.duplicateNote(listedFor: exported.tail.member))
            return write(renderer.endDivergedWAL())
        }
        var state = WALExportState(memberWithOverlappingWAL: exportedWAL.first { $0.tail.overlaps(tail) }?.tail.member)
        var failure: String?
        if tail.preservedWALDirectory == nil {
            failure = tail.problems.last ?? "the diverged WAL was not preserved"
        } else {
            do throws(HTTPFailure) {
                if streams {
                    failure = try await streamTransactions(tail, of: member, &state)
                } else {
                    failure = try await fetchWithoutStreaming(tail, of: member, &state)
                }
            } catch { failure = "could not fetch the lost transactions: \(error)" }
        }
        if let failure { write(render(.missingChanges(failure), &state)) }
        let isWhole = state.incompletenessReasons.isEmpty
        if state.unreplayableTransactionCount > 0 {
            write(
                render(
                    .missingChanges(
                        """
                        \(state.unreplayableTransactionCount) transaction(s) cannot be reapplied exactly and are \
                        commented out
                        """), &state)
            )
        }
        write(renderer.endDivergedWAL())
        incompletenessReasons += state.incompletenessReasons.map {
            "\(tail.member), timeline \(tail.commonTimeline): \($0)"
        }
        if state.transactionCount > 0 { exportedWAL.append((tail, isWhole)) }
    }

    private struct WALExportState {
        var memberWithOverlappingWAL: MemberName?
        var transactionCount = 0
        var unreplayableTransactionCount = 0
        var incompletenessReasons: [String] = []
        var hasReceivedEndMarker = false
    }

    private mutating func render(_ event: LostTransactionStreamEvent, _ state: inout WALExportState) -> String {
        switch event {
        case .begin(var transaction):
            if let other = state.memberWithOverlappingWAL {
                transaction.reasonsNotToExecute.append(
                    "the transaction might duplicate one that is already listed for member \(other)")
            }
            state.transactionCount += 1
            if !transaction.isDecodedExactly { state.unreplayableTransactionCount += 1 }
            return renderer.render(.begin(transaction))
        case .missingChanges(let reason): state.incompletenessReasons.append(reason)
        case .end: state.hasReceivedEndMarker = true
        case .sessionSetup, .statement, .commit, .keepAlive: break
        }
        return renderer.render(event)
    }

    /// Streams the transactions in the diverged WAL from the member to the output. Returns an error message if the
    /// stream ended early.
    private mutating func streamTransactions(
        _ tail: DivergedWAL, of member: Member, _ state: inout WALExportState
    ) async throws(HTTPFailure) -> String? {
        let response = try await session.stream("lost?stream=\(tail.id)", from: member)
        var parser = LostTransactionStreamParser()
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
            return !state.hasReceivedEndMarker && !parser.hasFailed && !session.terminal.hasFailedToWrite
        }
        if response.status != 200 { return String(decoding: message.prefix(300), as: UTF8.self) }
        return state.hasReceivedEndMarker
            ? nil : "the transfer was interrupted, or WAL decoding failed (see the member's log)"
    }

    private mutating func fetchWithoutStreaming(
        _ tail: DivergedWAL, of member: Member, _ state: inout WALExportState
    ) async throws(HTTPFailure) -> String? {
        let answer = try await session.send(.get, "lost?changes", to: member, within: .seconds(60))
        guard let all = answer.json?["lost"]?.array else { return String(answer.text.prefix(300)) }
        let changes = all.compactMap { LostChanges(json: $0) }.first { $0.divergedWAL.id == tail.id }
        for transaction in changes?.transactions ?? [] {
            let events =
                [.begin(transaction)] + transaction.statements.map(LostTransactionStreamEvent.statement) + [.commit]
            write(events.map { render($0, &state) }.joined())
        }
        return "the member runs an older version of patroni-swift, which does not verify the decoded transactions"
            + (changes?.incompletenessReason.map { "; \($0)" } ?? "")
    }
}

extension DivergedWAL {
    fileprivate func overlaps(_ other: DivergedWAL) -> Bool {
        systemIdentifier == other.systemIdentifier && commonTimeline == other.commonTimeline && member != other.member
            && forkLSN < other.endLSN ?? other.forkLSN && other.forkLSN < endLSN ?? forkLSN
    }

    func contains(_ other: DivergedWAL) -> Bool {
        overlaps(other) && timelines.first == other.timelines.first && forkLSN <= other.forkLSN
            && other.endLSN ?? other.forkLSN <= endLSN ?? forkLSN
    }
}
