// Caches the other members' responses while the dashboard has viewers.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

struct PeerStatusCache {
    private(set) var responses: [MemberName: MemberResponse] = [:]
    /// The time at which each member last contacted the DCS. For a member that has never responded to the dashboard,
    /// this is the time of the first poll, as an upper bound.
    private(set) var lastDCSContact: [MemberName: WallTime] = [:]
    private(set) var leaderChanges: [TransitionReport] = []
    private var polledAt: Moment?
    private var whyPagesPolledAt: Moment?
    private var timelineAtLastWhyPoll: Timeline?

    func isStale(at now: Moment) -> Bool { polledAt.map { now - $0 > .seconds(2) } ?? true }

    /// Returns true if it is time to fetch the members' `/why` pages, and records the fetch. The pages are large, so
    /// they are fetched only every six seconds or after a timeline change.
    mutating func beginWhyPagePollIfDue(on timeline: Timeline?, at now: Moment) -> Bool {
        if let whyPagesPolledAt, now - whyPagesPolledAt < .seconds(6), timeline == self.timelineAtLastWhyPoll {
            return false
        }
        (whyPagesPolledAt, self.timelineAtLastWhyPoll) = (now, timeline)
        return true
    }

    mutating func update(_ responses: [MemberName: MemberResponse], at now: Moment, _ wallTime: WallTime) {
        for (name, response) in responses {
            lastDCSContact[name] = response.dcsLastSeen ?? lastDCSContact[name] ?? wallTime
        }
        (self.responses, polledAt) = (responses, now)
        leaderChanges = responses.sorted { $0.key < $1.key }.compactMap(\.value.whyResponse).flatMap { page in
            // An older release reports only its last change.
            (page["leader_changes"]?.array ?? [page["last_leader_change"] ?? .null]).compactMap(
                TransitionReport.init(json:))
        }
    }
}
