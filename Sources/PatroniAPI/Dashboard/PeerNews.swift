// The other members' answers while the dashboard has viewers.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

struct PeerNews {
    private(set) var answers: [MemberName: MemberAnswer] = [:]
    /// When the store last answered each member. A member that has been silent since before the first viewer came gets
    /// the time of the first poll, as it may have reached the store just before.
    private(set) var storeSeen: [MemberName: WallTime] = [:]
    private var askedAt: Moment?
    private var storiesAt: Moment?
    private var timeline: Timeline?

    func areOld(at now: Moment) -> Bool { askedAt.map { now - $0 > .seconds(2) } ?? true }

    /// Stories are long, so they are read less often, and again after a change of timeline.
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
