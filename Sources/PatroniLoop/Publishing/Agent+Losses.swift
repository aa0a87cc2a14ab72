// Tells what this member had committed alone, as soon as that is known.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// A loss that an earlier agent has found causes no notification; the REST API still tells it.
    func recallLoss() {
        Task {
            let found = await parts.server.lostWAL.losses(by: now + .seconds(10)).first
            if journal.loss == nil { journal.loss = found }
        }
    }

    /// After tasks that may have thrown data away, or have found that there is nothing to throw away.
    func lookForLoss(after job: Job, took: Duration) {
        switch job {
        case .rewind, .reinitialize, .reinitializeFromLeader, .checkDivergence, .start: break
        default: return
        }
        guard jobs.begin(.losses) else { return }
        let began = parts.time.wallTime + (.zero - took - .seconds(1))
        Task {
            let found = await parts.server.lostWAL.losses(by: now + .seconds(10)).first
            jobs.end(.losses)
            guard let found, found != journal.loss else { return }
            let isNews = found.at >= began && journal.loss?.isSame(as: found) != true
            journal.loss = found
            publishStatusBoard()
            // Tables may have got their names since.
            if !isNews { return }
            record(.lost(found.sentence))
            if found.loss?.isNothing == true { return }
            // The leader can't know of it.
            var notice = Notice(.transactionsLost, me, found.sentence)
            notice.why = found.lines
            parts.notifier.tell(notice)
        }
    }
}
