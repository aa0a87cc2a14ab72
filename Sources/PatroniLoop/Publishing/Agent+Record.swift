// Records what changed, for `patronictl why`, and what keeps each member from leading while there is no leader.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// Records a turn that has ended, if it changed something.
    func record(_ notes: TurnRecord, _ turn: Turn, _ reason: Reason) {
        var notes = notes
        notes.took = now - notes.began
        let entry = journal.flight.note(notes, role: turn.memory.role)
        if let entry { parts.recorder.write(entry) }
        let complaint = pace.turned(at: notes.began, isNews: entry != nil)
        if let complaint { log.warning("\(complaint)") }
        explain(turn, reason)
    }

    /// Records an event that is not a turn.
    func record(_ event: FlightEntry.Event) {
        parts.recorder.write(journal.flight.note(FlightEntry(at: parts.time.wallTime, member: me, event: event)))
    }

    // MARK: without a leader

    /// Reports once, and again when it changes, what keeps each member from leading while there is no leader.
    private func explain(_ turn: Turn, _ reason: Reason) {
        if case .cluster(let seen) = turn.observation.store, !seen.isUnlocked { return tell(nil) }
        let situation = Situation(turn.observation, turn.memory, turn.facts)
        guard let report = ElectionReport(situation, end: reason) else { return tell(nil) }
        if turn.facts.peers != nil { return tell(report) }
        // The rules could decide without the members' answers; the report in the agent's log needs them.
        guard !jobs.isUnderway(.electionReport), journal.flight.needsAnswers(report, at: now),
            jobs.begin(.electionReport)
        else { return }
        Task {
            let peers = await parts.members.status(of: situation.others, by: now + .seconds(2))
            jobs.end(.electionReport)
            if cluster?.isUnlocked == true { tell(ElectionReport(situation, end: reason, peers: peers)) }
        }
    }

    private func tell(_ report: ElectionReport?) {
        guard let news = journal.flight.news(report) else { return }
        log.info("\(news.text)")
        record(.nobodyLeads(news))
    }
}
