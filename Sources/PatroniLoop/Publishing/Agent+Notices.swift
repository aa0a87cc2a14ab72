// The leader notifies people of what has happened to the cluster.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPorts
import PatroniSupport

extension Agent {
    /// At the end of a turn. All members watch, so that a new leader doesn't repeat what the old one has reported.
    func tellHumans() {
        lookAtWrites()
        if let cluster { tell(journal.watch.look(at: cluster, settings, at: now)) }
    }

    private func tell(_ notices: [Notice]) {
        guard lease.isValid(at: now) else { return }
        for var notice in notices {
            if notice.event == .leaderChanged, notice.member == me { notice.why = whyLeading }
            log.info("\(notice.text)")
            parts.notifier.tell(notice)
        }
    }

    /// The leader looks whether its writes get through, beside the turns and about once per ttl. That costs a connection each
    /// time, so it does not where there is nothing to notify.
    private func lookAtWrites() {
        guard local.notifications != NotificationSettings(), lease.isValid(at: now), !settings.isPaused, job == nil,
            look.mayBeWritable, !jobs.isUnderway(.writeTrial)
        else { return }
        let pause = journal.watch.seesBlockedWrites ? settings.loopWait / 2 : settings.ttl
        guard journal.isWriteTrialDue(at: now, every: pause), jobs.begin(.writeTrial) else { return }
        Task {
            let report = await parts.server.monitor.probeWrite(.looking, by: now + WriteTrialKind.looking.limit)
            self.hasLookedAtWrites(report)
        }
    }

    private func hasLookedAtWrites(_ report: WriteReport?) {
        jobs.end(.writeTrial)
        // A member that has stopped leading meanwhile has no say.
        guard let report, lease.isValid(at: now) else { return }
        tell(journal.watch.look(at: report, of: me, settings, at: now))
    }

    /// The steps of the takeover, as `patronictl why` tells them.
    private var whyLeading: [String] { journal.flight.stories.last(where: \.isTakeover)?.lines.map(\.text) ?? [] }
}
