// The flight record of one handover or agent shutdown.

import PatroniHA
import PatroniSupport

/// Every step that a ``ShutdownSequence`` requested, and the result of each.
package struct ShutdownRecord: Sendable, Hashable, Codable {
    package var observation: Observation
    package var purpose: ShutdownSequence.Purpose
    package var steps: [Step]
    package var took: Duration = .zero

    private enum CodingKeys: String, CodingKey { case observation, purpose, steps, took }

    package struct Step: Sendable, Hashable, Codable {
        package var step: ShutdownSequence.Step
        package var event: ShutdownSequence.Event?
        package var began: Moment
        package var took: Duration

        private enum CodingKeys: String, CodingKey { case step, event, began, took }

        package init(
            _ step: ShutdownSequence.Step, _ event: ShutdownSequence.Event?, began: Moment, took: Duration = .zero
        ) {
            self.step = step
            self.event = event
            self.began = began
            self.took = took
        }
    }

    /// The maximum number of steps to record. Waiting for a slow replica takes many steps, and steps beyond this limit
    /// are dropped.
    static let maximumSteps = 64

    package init(_ observation: Observation, purpose: ShutdownSequence.Purpose = .agentExitOrSwitchover) {
        self.observation = observation
        self.purpose = purpose
        steps = []
    }

    /// The ``ShutdownSequence`` state machine as it was before the first recorded step.
    package var initialState: ShutdownSequence { ShutdownSequence(observation, purpose: purpose) }

    package mutating func append(_ step: Step) {
        if steps.count < Self.maximumSteps { steps.append(step) }
    }

    package func wallTime(of moment: Moment) -> WallTime { observation.wallTime + (moment - observation.now) }

    /// Replays the record against the current code. Returns the 1-based number of the first step that differs, or nil
    /// if all match.
    package func firstStepDifferingOnReplay() -> Int? {
        var shutdown = initialState
        for (index, step) in steps.enumerated() {
            if shutdown.nextStep() != step.step { return index + 1 }
            if let event = step.event { shutdown.record(event) }
        }
        return nil
    }
}
