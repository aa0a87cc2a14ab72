// The retry loop for all requests to etcd, Consul, ZooKeeper and Kubernetes.

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

/// A client that sends requests to the servers of one DCS.
protocol DCSGateway: Actor {
    associatedtype Server: Sendable

    /// The name of the DCS in messages.
    static var name: String { get }
    /// The number of attempts per server that must fit into the timeout. The first element applies if there is one
    /// server, the second if there are two, and so on. See ``RetrySchedule``.
    static var attemptsPerServerByServerCount: [Int] { get }
    /// How long the last successful urgent request has taken.
    var lastResponseTime: Duration { get set }
    nonisolated var time: any TimeSource { get }
    nonisolated var logger: Logger { get }

    /// Returns the servers to try, the current one first. `isRetry` is true if no server responded in the previous
    /// round.
    func serversToTry(isRetry: Bool, by deadline: Moment) async throws(RequestFailure) -> [Server]
    /// Makes `server` the first server to try for later requests. Called when `server` responded after another server
    /// failed.
    func makePreferredServer(_ server: Server)
    /// Called after a round in which no server responded.
    func handleAllServersFailed()
}

extension DCSGateway {
    /// Tries the servers in order until one responds. If none responds by the deadline, throws the most informative
    /// error. The request might have been applied even then.
    func withRetries<Answer: Sendable>(
        isUrgent: Bool = true, by deadline: Moment,
        _ send: (Server, Moment) async throws(RequestFailure) -> Answer
    ) async throws(DCSError) -> RetriedResponse<Answer> {
        var attempts = RetrySchedule<Server>(
            attemptsPerServerByServerCount: Self.attemptsPerServerByServerCount, isUrgent: isUrgent, by: deadline)
        var isFirst = true
        while true {
            let step = attempts.next(at: time.now, isCancelled: Task.isCancelled)
            do throws(RequestFailure) {
                switch step {
                case .findServers(let end):
                    let servers = try await serversToTry(isRetry: attempts.failedRounds > 0, by: end)
                    attempts.beginRound(servers, at: time.now, lastResponseTime: lastResponseTime)
                    isFirst = true
                case .send(let server, let end):
                    let sent = time.now
                    let response = try await send(server, end)
                    if isUrgent { lastResponseTime = time.now - sent }
                    // Change the preferred server only after the first server has failed. If the first server
                    // responded, leave the preference alone, because a concurrent request might have just changed it.
                    if !isFirst { makePreferredServer(server) }
                    return RetriedResponse(value: response, wasRepeated: attempts.mightHaveBeenApplied)
                case .waitBeforeNextRound(let pause, let least):
                    handleAllServersFailed()
                    await time.sleep(until: min(deadline, time.now + max(time.jittered(pause), least)))
                case .giveUp: break
                }
            } catch {
                logger.debug("\(error.failure)")
                attempts.record(error)
                isFirst = false
            }
            if case .giveUp(let failure) = step {
                throw failure ?? DCSError(.unreachable, "\(Self.name): timed out before the request could be sent")
            }
        }
    }
}
