// How long a shutdown waits for replication clients that are not members.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Consumers during a shutdown") struct ConsumerSupervisionTests {
    private typealias Sender = StopSupervision.WALSenderProcess

    /// The WAL ends at 100. The two values are one second apart.
    private static func consumer(
        isLogical: Bool = true, sent: (UInt64, UInt64) = (100, 100), received: (UInt64, UInt64) = (100, 100)
    ) -> ReplicationConsumer {
        ReplicationConsumer(
            isLogical: isLogical,
            first: .init(endOfWAL: LSN(100), sent: LSN(sent.0), received: LSN(received.0), at: .start),
            last: .init(endOfWAL: LSN(100), sent: LSN(sent.1), received: LSN(received.1), at: .start + .seconds(1)))
    }

    /// Returns the second in which sender 1 is terminated. A member's stalled sender is present too.
    private func termination(
        of consumer: ReplicationConsumer, state: ControlState = .inProduction, sender: (UInt64) -> Sender
    ) -> Int? {
        var stop = StopSupervisionTests.supervision()
        stop.consumers = [1: consumer]
        let steps = StopSupervisionTests.steps(&stop, seconds: 0...120) { second in
            .init(controlFileState: state, walSenders: [sender(UInt64(second)), StopSupervisionTests.stuck])
        }
        #expect(steps.values.allSatisfy { $0 == .terminateWALSenders([1]) })
        return steps.keys.min()
    }

    private func logicalSender(keepalives: UInt64 = 0, data: UInt64 = 0) -> Sender {
        let traffic = SenderTraffic(bytesDelivered: data + keepalives * 23, bytesReceived: keepalives * 39)
        return Sender(pid: 1, sentLSN: nil, traffic: traffic)
    }

    @Test func `keepalives are not progress`() {
        #expect(termination(of: Self.consumer()) { logicalSender(keepalives: $0 * 10_000) } == 5)
    }

    @Test func `a frozen consumer is disconnected even if it has a backlog`() {
        let frozen = Self.consumer(sent: (50, 50), received: (40, 40))
        #expect(termination(of: frozen) { _ in logicalSender() } == 5)
    }

    @Test func `the shutdown waits while data is delivered`() {
        #expect(termination(of: Self.consumer()) { logicalSender(keepalives: $0, data: min($0, 90) * 1000) } == 95)
    }

    @Test func `a consumer gets time for the backlog in its receive buffer`() {
        #expect(termination(of: Self.consumer(received: (10, 20))) { logicalSender(keepalives: $0) } == 21)
        #expect(termination(of: Self.consumer(received: (10, 11))) { logicalSender(keepalives: $0) } == 60)
    }

    @Test func `without byte counters, only a consumer with unsent WAL gets the long timeout`() {
        #expect(termination(of: Self.consumer(sent: (50, 50))) { _ in Sender(pid: 1, sentLSN: nil) } == 60)
        #expect(termination(of: Self.consumer()) { _ in Sender(pid: 1, sentLSN: nil) } == 5)
    }

    @Test func `a physical client that has been sent all WAL can wait for the shutdown checkpoint`() {
        let archiver = Self.consumer(isLogical: false)
        #expect(termination(of: archiver) { _ in Sender(pid: 1, sentLSN: LSN(100)) } == nil)
        #expect(termination(of: archiver) { _ in Sender(pid: 1, sentLSN: LSN(60)) } == 5)
        #expect(termination(of: archiver, state: .shutDown) { _ in Sender(pid: 1, sentLSN: LSN(100)) } == 5)
    }

    @Test func `a restart waits five seconds for a logical consumer that is the only client`() {
        var stop = StopSupervisionTests.supervision()
        let steps = StopSupervisionTests.steps(&stop, seconds: 0...20) { _ in
            .init(controlFileState: .inProduction, walSenders: [Sender(pid: 1, sentLSN: nil)])
        }
        #expect(steps.keys.min() == 5)
    }
}
