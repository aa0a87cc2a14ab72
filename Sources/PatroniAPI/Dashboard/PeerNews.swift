// Caches the other members' responses while the dashboard has viewers.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

struct PeerNews {
    private(set) var answers: [MemberName: MemberAnswer] = [:]
    /// When each member last reached the DCS. A member that has been unresponsive since before the first viewer
    /// connected gets the time of the first poll, because it might have reached the DCS just before.
    private(set) var storeSeen: [MemberName: WallTime] = [:]
    private var askedAt: Moment?
    private var storiesAt: Moment?
    private var timeline: Timeline?

    func areOld(at now: Moment) -> Bool { askedAt.map { now - $0 > .seconds(2) } ?? true }

    /// Returns true if the members' `/why` pages are due, and records that they are being requested. They are large, so
    /// they are read less often, and again after a timeline change.
    mutating func needsStories(on timeline: Timeline?, at now: Moment) -> Bool {
        if let storiesAt, now - storiesAt < .seconds(6), timeline == self.timeline { return false }
        (storiesAt, self.timeline) = (now, timeline)
        return true
    }

    mutating func learn(_ answers: [MemberName: MemberAnswer], at now: Moment, _ wallTime: WallTime) {
        for (name, answer) in answers { storeSeen[name] = answer.storeSeen ?? storeSeen[name] ?? wallTime }
        (self.answers, askedAt) = (answers, now)
    }

    var leaderChanges: [JSONObject] {
        answers.sorted { $0.key < $1.key }.compactMap { $0.value.why?["last_leader_change"]?.object }
    }
}
