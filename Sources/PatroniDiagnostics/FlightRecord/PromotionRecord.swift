// The flight record of one promotion attempt.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// Every step that a ``Promotion`` requested, and the result of each.
package struct PromotionRecord: Sendable, Hashable, Codable {
    package var began: Moment
    package var beganAtWallTime: WallTime
    package var steps: [Step] = []

    private enum CodingKeys: String, CodingKey { case began, beganAtWallTime = "beganAt", steps }

    package struct Step: Sendable, Hashable, Codable {
        package var step: Promotion.Step
        package var event: Promotion.Event
        package var began: Moment
        package var took: Duration

        private enum CodingKeys: String, CodingKey { case step, event, began, took }

        package init(_ step: Promotion.Step, _ event: Promotion.Event, began: Moment, took: Duration) {
            self.step = step
            self.event = event
            self.began = began
            self.took = took
        }
    }

    package init(at now: Moment, _ wallTime: WallTime) {
        began = now
        beganAtWallTime = wallTime
    }

    package mutating func append(_ step: Step) { steps.append(step) }

    /// Replays the record against the current code. Returns the 1-based number of the first step that differs, or nil
    /// if all match.
    package func firstStepDifferingOnReplay() -> Int? {
        var promotion = Promotion()
        for (index, step) in steps.enumerated() {
            if promotion.nextStep() != step.step { return index + 1 }
            promotion.record(step.event)
        }
        return nil
    }

    /// The noteworthy steps and failures. Steps that succeeded immediately are omitted.
    package var reportLines: [TransitionReport.Line] {
        steps.compactMap { step in
            guard let text = describe(step) else { return nil }
            return TransitionReport.Line(at: beganAtWallTime + (step.began - began), text: text, took: step.took)
        }
    }

    private func describe(_ step: Step) -> String? {
        switch step.event {
        case .fencerAndWatchdogArmed, .standbyNamesSet, .retryDelayElapsed, .serverStopped: nil
        case .prePromoteScriptSucceeded: step.took >= .milliseconds(10) ? "the pre_promote script succeeded" : nil
        case .fencerOrWatchdogNotArmed(let why): "promotion aborted: \(why)"
        case .prePromoteScriptFailed(let why): "promotion aborted because the pre_promote script failed: \(why)"
        case .noInterveningLeader: "verified that no other member has been the leader since the election"
        case .interveningLeader(let change):
            "promotion aborted because another member has been the leader since the election: \(change)"
        case .dcsUnreachable(let failure): "promotion postponed because the DCS is unreachable: \(failure)"
        case .syncWritten(.written, _): "recorded this member as the leader in /sync"
        case .syncWritten(.conflict, _): "promotion postponed because /sync was changed concurrently"
        case .syncWritten(.unknown(let failure), _):
            "promotion postponed because the DCS did not confirm the write to /sync: \(failure)"
        case .standbyNamesNotSet(let why): "could not set synchronous_standby_names: \(why)"
        case .timelineIDReserved(let claim):
            claim.skippedTimelines.isEmpty
                ? nil
                : """
                reserved timeline \(claim.newTimeline), skipping IDs that earlier promotion attempts might have \
                used
                """
        case .timelineIDNotReserved(let why):
            "promotion postponed because the next timeline ID could not be reserved in the DCS: \(why)"
        case .promoted: "PostgreSQL is accepting writes"
        case .promotionFailed(let why, _): "could not promote PostgreSQL: \(why)"
        case .serverNotStopped(let why): "could not stop PostgreSQL after the failed promotion: \(why)"
        case .lockReleased: "released the leader lock"
        case .leaseExpiredOrJobCancelled(let why): "promotion aborted: \(why)"
        }
    }
}
