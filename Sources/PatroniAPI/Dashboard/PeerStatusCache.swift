// Caches the other members' responses while the dashboard has viewers.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

struct PeerStatusCache {
    private(set) var responses: [MemberName: MemberResponse] = [:]
    /// When each member last reached the DCS. A member that has been unresponsive since before the first viewer
    /// connected gets the time of the first poll, because it might have reached the DCS just before.
    private(set) var lastDCSContact: [MemberName: WallTime] = [:]
    private var polledAt: Moment?
    private var historyPolledAt: Moment?
    private var timeline: Timeline?

    func isStale(at now: Moment) -> Bool { polledAt.map { now - $0 > .seconds(2) } ?? true }

    /// Returns true if the members' `/why` pages are due, and records that they are being requested. They are large, so
    /// they are read less often, and again after a timeline change.
    mutating func beginHistoryPollIfDue(on timeline: Timeline?, at now: Moment) -> Bool {
        if let historyPolledAt, now - historyPolledAt < .seconds(6), timeline == self.timeline { return false }
        (historyPolledAt, self.timeline) = (now, timeline)
        return true
    }

    mutating func update(_ responses: [MemberName: MemberResponse], at now: Moment, _ wallTime: WallTime) {
        for (name, response) in responses { lastDCSContact[name] = response.dcsLastSeen ?? lastDCSContact[name] ?? wallTime }
        (self.responses, polledAt) = (responses, now)
    }

    var leaderChanges: [JSONObject] {
        responses.sorted { $0.key < $1.key }.compactMap { $0.value.whyResponse?["last_leader_change"]?.object }
    }
}
