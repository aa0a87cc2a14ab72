// Limits how often a probe runs, regardless of the number of clients.

import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport

/// Concurrent requests share one run. Each kind of probe is cached separately, so that requesting a read-only probe
/// never causes a write.
actor ProbeResultCache<Value: Sendable> {
    /// It is short, because an administrator who has just fixed a problem checks again immediately.
    private let lifetime = Duration.seconds(2)
    private let time: any TimeSource
    private var lastResults: [WriteProbeKind: (at: Moment, value: Value)] = [:]
    private var runningProbes: [WriteProbeKind: Task<Value, Never>] = [:]

    init(time: any TimeSource) { self.time = time }

    func result(of kind: WriteProbeKind, probe: @escaping @Sendable () async -> Value) async -> Value {
        if let value = lastResult(of: kind, newerThan: lifetime) { return value }
        if let task = runningProbes[kind] { return await task.value }
        let task = Task { await probe() }
        runningProbes[kind] = task
        let value = await task.value
        (lastResults[kind], runningProbes[kind]) = ((time.now, value), nil)
        return value
    }

    func lastResult(of kind: WriteProbeKind, newerThan age: Duration) -> Value? {
        guard let last = lastResults[kind], time.now - last.at < age else { return nil }
        return last.value
    }
}
