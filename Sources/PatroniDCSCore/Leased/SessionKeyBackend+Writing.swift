// Writes keys, with one transaction per write. An outcome that cannot be determined is reported as unknown.

import PatroniClusterModel
import PatroniSupport

extension SessionKeyBackend {
    /// Sends a write. If its condition fails after a retry, an earlier attempt might have been applied. The `found`
    /// closure then examines the current key and returns the outcome.
    func performWrite(
        underSession: Bool = false, by deadline: Moment, _ make: (_ session: String?) -> KeyWrite,
        found judge: (ExistingKey?, _ session: String?) -> WriteOutcome = { _, _ in .conflict }
    ) async -> WriteOutcome {
        var hasRenewedSession = false
        while true {
            do throws(DCSError) {
                let session = underSession ? try await self.ensureSession(by: deadline) : nil
                switch try await send(make(session), by: deadline) {
                case .applied(let revision, _): return .written(KeyVersion(revision))
                case .conditionFailed(let key, let wasRepeated):
                    // Let `judge` check whether an earlier attempt of this write succeeded. A key attached to this
                    // process's session can only have been written by this process.
                    return key == nil || wasRepeated || session != nil ? judge(key, session) : .conflict
                case .sessionLost:
                    self.session.markLost()
                    if hasRenewedSession {
                        throw DCSError(.unavailable, "\(dcsType): the session expired immediately after it was created")
                    }
                    hasRenewedSession = true
                }
            } catch {
                return .unknown(error)
            }
        }
    }

    func send(_ write: KeyWrite, by deadline: Moment) async throws(DCSError) -> KeyWriteResult {
        let isUrgent = !isFollower || write.condition != .always
        let written = try await server.write(write, isUrgent: isUrgent, by: deadline)
        await restartWatchIfServerChanged()
        switch written {
        case .applied(let revision, let hasChanged): if hasChanged { cache.recordWrite(revision) }
        // Another client wrote the key first, so the cache is stale (DCS-103).
        case .conditionFailed: cache.markUnconfirmed()
        case .sessionLost: break
        }
        return written
    }

    /// Restarts the watch if the client has switched to another server.
    func restartWatchIfServerChanged() async {
        if watchTask != nil, await server.serverSwitchCount != serverSwitchCountAtWatchStart { restartWatch() }
    }
}
