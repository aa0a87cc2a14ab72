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
        case .prePromoteScriptSucceeded: step.took >= .milliseconds(10) ? "pre_promote has ended" : nil
        case .fencerOrWatchdogNotArmed(let why): "no promotion: \(why)"
        case .prePromoteScriptFailed(let why): "no promotion, pre_promote failed: \(why)"
        case .noInterveningLeader: "no other member has led since the members were asked"
        case .interveningLeader(let change):
            "no promotion, another member has led since the members were asked: \(change)"
        case .dcsUnreachable(let failure): "no promotion yet, the store does not answer: \(failure)"
        case .syncWritten(.written, _): "/sync names us as the leader"
        case .syncWritten(.conflict, _): "no promotion yet, /sync has changed meanwhile"
        case .syncWritten(.unknown(let failure), _): "no promotion yet, /sync may not be written: \(failure)"
        case .standbyNamesNotSet(let why): "synchronous_standby_names could not be set: \(why)"
        case .timelineIDReserved(let claim):
            claim.skippedTimelines.isEmpty
                ? nil : "begins timeline \(claim.newTimeline): those in between were given to other promotions"
        case .timelineIDNotReserved(let why): "no promotion yet, the new timeline has no number: \(why)"
        case .promoted: "PostgreSQL accepts writes"
        case .promotionFailed(let why, _): "PostgreSQL was not promoted: \(why)"
        case .serverNotStopped(let why): "PostgreSQL could not be stopped either: \(why)"
        case .lockReleased: "gave the leader key away"
        case .leaseExpiredOrJobCancelled(let why): "no promotion: \(why)"
        }
    }
}
