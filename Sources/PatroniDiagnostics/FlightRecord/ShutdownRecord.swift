// How the leadership was handed over or the agent ended: the steps of one shutdown, written down.

import PatroniHA
import PatroniSupport

/// Everything a ``Shutdown`` was told, and everything it answered.
package struct ShutdownRecord: Sendable, Hashable, Codable {
    package var observation: Observation
    package var purpose: Shutdown.Purpose
    package var steps: [Step]
    package var took: Duration = .zero

    private enum CodingKeys: String, CodingKey { case observation, purpose, steps, took }

    package struct Step: Sendable, Hashable, Codable {
        package var step: Shutdown.Step
        package var event: Shutdown.Event?
        package var began: Moment
        package var took: Duration

        private enum CodingKeys: String, CodingKey { case step, event, began, took }

        package init(_ step: Shutdown.Step, _ event: Shutdown.Event?, began: Moment, took: Duration = .zero) {
            self.step = step
            self.event = event
            self.began = began
            self.took = took
        }
    }

    /// Waiting for a slow standby takes many steps; what comes later is left out.
    static let maximumSteps = 64

    package init(_ observation: Observation, purpose: Shutdown.Purpose = .handingOver) {
        self.observation = observation
        self.purpose = purpose
        steps = []
    }

    /// The ``Shutdown`` before the first of these steps.
    package var beginning: Shutdown { Shutdown(observation, purpose: purpose) }

    package mutating func note(_ step: Step) {
        if steps.count < Self.maximumSteps { steps.append(step) }
    }

    package func wallTime(of moment: Moment) -> WallTime { observation.wallTime + (moment - observation.now) }

    /// The first step that would be another one today, from 1; nil when all are the same.
    package func replay() -> Int? {
        var shutdown = beginning
        for (index, step) in steps.enumerated() {
            if shutdown.next() != step.step { return index + 1 }
            if let event = step.event { shutdown.learn(event) }
        }
        return nil
    }
}
