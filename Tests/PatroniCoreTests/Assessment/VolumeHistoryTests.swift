// The warning about a volume that fills up.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport
import Testing

@Suite("Volume history") struct VolumeHistoryTests {
    private static let start = Moment(nanoseconds: 0)

    /// The volume is 60% full and idle for a day, and then fills up within `seconds`, in whole WAL segments.
    @Test(
        arguments: [SpaceConsumer.slot("old"), .archive, .tables, .temporaryFiles],
        [(2 << 30, 600), (100 << 30, 3600), (4 << 40, 30 * 86400)] as [(Int64, Int64)])
    func `steady growth is reported before 80 percent with its cause`(_ cause: SpaceConsumer, _ run: (Int64, Int64))
        throws
    {
        let (size, seconds) = run
        var history = VolumeHistory()
        history.record(VolumeUsage(used: size * 6 / 10, available: size * 4 / 10), consumers: [:], at: Self.start)
        for elapsed in stride(from: 0, to: seconds, by: Int(max(10, seconds / 5000))) {
            let growth = (Int64(Double(size) * 0.4 * Double(elapsed) / Double(seconds)) >> 24) << 24
            let usage = VolumeUsage(used: size * 6 / 10 + growth, available: size * 4 / 10 - growth)
            // A large slot that does not grow is not the cause.
            var consumers: [SpaceConsumer: Int64] = [.tables: size / 3, .slot("old"): size / 12, .archive: 0]
            consumers[cause, default: 0] += growth
            let now = Self.start + .seconds(86400 + elapsed)
            history.record(usage, consumers: history.hasChanged(to: usage) ? consumers : [:], at: now)
            let report = history.report(on: "/data", usage, consumers: consumers, at: now)
            guard report.problem(on: "pg1") != nil else { continue }
            #expect(usage.percentage < 80 && report.cause == cause)
            let ratio = try #require(report.timeUntilFull) / .seconds(seconds - elapsed)
            #expect(ratio > 0.5 && ratio < 2)
            return
        }
        Issue.record("no warning")
    }

    @Test func `the warning ends after a one-time load, unless little space is left`() {
        var history = VolumeHistory()
        func isReported(_ percentage: Int64, after seconds: Int64) -> Bool {
            let usage = VolumeUsage(used: percentage << 30, available: (100 - percentage) << 30)
            history.record(usage, consumers: [:], at: Self.start + .seconds(seconds))
            return history.report(on: "/", usage, consumers: [:], at: Self.start + .seconds(seconds)).problem(on: "pg1")
                != nil
        }
        let reported = [(70, 0), (80, 10), (80, 600), (95, 610), (95, 9000), (80, 9010)].map {
            isReported($0, after: $1)
        }
        #expect(reported == [false, true, false, true, true, false])
    }
}
