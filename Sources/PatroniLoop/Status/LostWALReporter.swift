// Reports transactions that were committed only on this member and have been discarded.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class LostWALReporter {
    private var isChecking = false

    private let config: ActiveConfiguration
    private let board: StatusBoard
    private let flightRecord: FlightRecordKeeper
    private let lostWAL: any LostWALKeeping
    private let notifier: any Notifier
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, board: StatusBoard, flightRecord: FlightRecordKeeper, lostWAL: any LostWALKeeping,
        notifier: any Notifier, time: any TimeSource
    ) {
        self.config = config
        self.board = board
        self.flightRecord = flightRecord
        self.lostWAL = lostWAL
        self.notifier = notifier
        self.time = time
    }

    private var me: MemberName { config.memberName }
    private var now: Moment { time.now }

    /// Loads the most recent saved record of discarded WAL in the background. The REST API reports the record, but
    /// operators are not notified again.
    func loadInBackground(isolation: isolated any Actor = #isolation) {
        Task {
            _ = isolation
            let loss = await lostWAL.divergedWALRecords(by: now + .seconds(10)).first
            if board.lostWAL == nil { board.recordLostWAL(loss) }
        }
    }

    /// Checks in the background whether `job` has saved a new record of discarded WAL, and reports that record. Only
    /// some kinds of job can save one, and a record can also state that nothing was lost.
    func checkForLostWAL(after job: Job, duration: Duration, isolation: isolated any Actor = #isolation) {
        switch job {
        case .rewind, .reinitialize, .reinitializeFromLeader, .checkDivergence, .start: break
        default: return
        }
        guard !isChecking else { return }
        isChecking = true
        let jobStart = time.wallTime + (.zero - duration - .seconds(1))
        Task {
            _ = isolation
            let loss = await lostWAL.divergedWALRecords(by: now + .seconds(10)).first
            isChecking = false
            if let loss, loss != board.lostWAL { report(loss, jobStart: jobStart) }
        }
    }

    private func report(_ loss: DivergedWAL, jobStart: WallTime) {
        // The record of discarded WAL changes when its table names are resolved. That change is not reported as a new
        // loss.
        let isNew = loss.discardedAt >= jobStart && board.lostWAL?.isSame(as: loss) != true
        board.recordLostWAL(loss)
        board.publishSnapshot()
        guard isNew else { return }
        flightRecord.record(.transactionsLost(loss.summary))
        if loss.lossSummary?.isEmpty == true { return }
        // This member sends the notification itself, because the leader cannot detect the loss.
        var notice = OperatorNotification(.transactionsLost, me, loss.summary)
        notice.details = loss.tableAndProblemLines
        notifier.send(notice)
    }
}
