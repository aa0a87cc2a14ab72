// Does a primary still get anything onto its disk?

import PatroniClusterModel
import PatroniSupport
import Testing

@testable import PatroniPostgres

@Suite struct WriteWatchTests {
    private func at(_ second: Int) -> Moment { Moment(nanoseconds: Int64(second) * 1_000_000_000) }

    @Test func `only log that waits while nothing gets through is suspicious`() {
        var watch = FlushStallDetector()
        #expect(watch.record(flushed: LSN(1000), inserted: LSN(1000), at: at(0)) == nil)
        #expect(watch.record(flushed: LSN(1000), inserted: LSN(1040), at: at(1)) == nil, "a page's header")
        #expect(watch.record(flushed: LSN(1000), inserted: LSN(5000), at: at(2)) == .zero)
        #expect(watch.record(flushed: LSN(1000), inserted: LSN(5000), at: at(12)) == .seconds(10))
        #expect(watch.record(flushed: LSN(2000), inserted: LSN(9000), at: at(13)) == .zero, "slow, and alive")
        #expect(watch.record(flushed: LSN(9000), inserted: LSN(9000), at: at(14)) == nil)
    }

    @Test func `an open transaction is not a dead disk`() {
        var watch = FlushStallDetector()
        #expect(watch.record(flushed: LSN(1000), inserted: LSN(5000), at: at(0)) == .zero)
        #expect(watch.record(flushed: LSN(1000), inserted: LSN(5000), at: at(9)) == .seconds(9))
        watch.reset()
        #expect(watch.record(flushed: LSN(1000), inserted: LSN(5000), at: at(10)) == .zero)
    }
}
