// Records the progress of a replica's rebuild, and estimates the remaining time.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import Synchronization

/// The methods do not block, so the threads that read a tool's output can call them.
package final class RebuildTracker: Sendable {
    private struct State {
        var step: RebuildProgress.Step
        var began: Moment
        var fraction = 0.0
        var estimatedEnd: Moment?
        var publishedAt: Moment
    }

    /// The shortest interval between two HA cycles that only publish the progress.
    private static let publishingInterval = Duration.seconds(2)

    private let state = Mutex<State?>(nil)
    private let methodDescription = Mutex<(text: String, isTentative: Bool)?>(nil)
    private let time: any TimeSource
    private let startCycle: @Sendable () -> Void

    init(time: any TimeSource, startCycle: @escaping @Sendable () -> Void) {
        self.time = time
        self.startCycle = startCycle
    }

    /// Nil unless a step is running. An estimate that has passed is omitted.
    package var progress: RebuildProgress? {
        guard let state = state.withLock({ $0 }) else { return nil }
        let remaining = state.estimatedEnd.map { $0 - time.now }.flatMap { $0 >= .zero ? $0.wholeSeconds + 1 : nil }
        return RebuildProgress(state.step, percentage: Int(state.fraction * 100), remainingSeconds: remaining)
    }

    /// See ``ServerDiagnosticConditions/rebuildMethod``.
    package var method: String? {
        get { methodDescription.withLock { $0?.text } }
        set { methodDescription.withLock { $0 = newValue.map { ($0, false) } } }
    }

    var isMethodTentative: Bool { methodDescription.withLock { $0?.isTentative == true } }

    /// Sets a method that might still be replaced by another one.
    package func attempt(method: String) {
        methodDescription.withLock { $0 = (method, true) }
        startCycle()
    }

    package func begin(_ step: RebuildProgress.Step) {
        state.withLock { $0 = State(step: step, began: time.now, publishedAt: time.now) }
        startCycle()
    }

    /// Records that `done` of `total` units of the step are complete. The progress never decreases.
    package func record(_ done: some BinaryInteger, of total: some BinaryInteger) {
        let (fraction, now) = (min(Double(done) / max(Double(total), 1), 1), time.now)
        let isDue = state.withLock { state in
            guard var current = state, fraction > current.fraction else { return false }
            defer { state = current }
            let isVisible = Int(fraction * 100) > Int(current.fraction * 100)
            current.fraction = fraction
            // The first percent is too short for an estimate.
            if fraction >= 0.01 { current.estimatedEnd = now + (now - current.began) * ((1 - fraction) / fraction) }
            guard isVisible, now - current.publishedAt >= Self.publishingInterval else { return false }
            current.publishedAt = now
            return true
        }
        if isDue { startCycle() }
    }

    /// Has no effect if another step is running.
    package func end(_ step: RebuildProgress.Step) {
        if state.withLock({ $0?.step == step && $0.take() != nil }) { startCycle() }
    }
}
