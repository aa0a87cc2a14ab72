// Limits how often a probe runs, regardless of the number of clients.

import PatroniPlatform
import PatroniSupport

/// Concurrent requests share one run. Each key is cached separately.
actor ProbeResultCache<Key: Hashable & Sendable, Value: Sendable> {
    private let time: any TimeSource
    private var lastResults: [Key: (at: Moment, value: Value)] = [:]
    private var runningProbes: [Key: Task<Value, Never>] = [:]

    init(time: any TimeSource) { self.time = time }

    /// The default lifetime is short, because an administrator who has just fixed a problem checks again immediately.
    func result(
        of key: Key, lifetime: @Sendable (Value) -> Duration = { _ in .seconds(2) },
        probe: @escaping @Sendable () async -> Value
    ) async -> Value {
        if let last = lastResults[key], time.now - last.at < lifetime(last.value) { return last.value }
        if let task = runningProbes[key] { return await task.value }
        let task = Task { await probe() }
        runningProbes[key] = task
        let value = await task.value
        (lastResults[key], runningProbes[key]) = ((time.now, value), nil)
        return value
    }

    /// If the probe takes longer than `limit`, it continues in the background, and a recent result replaces it. Returns
    /// nil if there is none.
    func result(
        of key: Key, within limit: Duration, lifetime: Duration = .seconds(2),
        probe: @escaping @Sendable () async -> Value
    ) async -> Value? {
        let pending = PendingValue<Value>()
        Task { pending.resolve(await result(of: key, lifetime: { _ in lifetime }, probe: probe)) }
        if let value = await pending.value(by: time.now + limit, time: time) { return value }
        guard let last = lastResults[key], time.now - last.at < .seconds(300) else { return nil }
        return last.value
    }

    func discardResult(of key: Key) { lastResults[key] = nil }
}
