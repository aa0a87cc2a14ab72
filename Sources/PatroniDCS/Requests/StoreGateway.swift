// The retry loop for all requests to etcd, Consul, ZooKeeper and Kubernetes.

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

/// A client that sends requests to the servers of one DCS.
protocol StoreGateway: Actor {
    associatedtype Server: Sendable

    /// The name of the DCS in messages.
    static var name: String { get }
    /// The number of attempts per server that must fit before the deadline. See ``RetrySchedule``.
    static var tries: [Int] { get }
    nonisolated var time: any TimeSource { get }
    nonisolated var logger: Logger { get }

    /// Returns the servers to try, the current one first. `isRetry` is true if no server responded in the previous
    /// round.
    func candidates(isAgain: Bool, by deadline: Moment) async throws(RequestFailure) -> [Server]
    /// Makes `server` the first one to try, after it responded and others did not.
    func prefer(_ server: Server)
    /// Called after a round in which no server responded.
    func doubtServers()
}

extension StoreGateway {
    /// Tries the servers in order until one responds. Throws the most informative failure, in which case it is unknown
    /// whether the request was applied.
    func repeating<Answer: Sendable>(
        isUrgent: Bool = true, by deadline: Moment,
        _ ask: (Server, Moment) async throws(RequestFailure) -> Answer
    ) async throws(StoreFailure) -> Answered<Answer> {
        var attempts = Attempts<Server>(tries: Self.tries, isUrgent: isUrgent, by: deadline)
        var isFirst = true
        while true {
            let step = attempts.next(at: time.now, isCancelled: Task.isCancelled)
            do throws(RequestFailure) {
                switch step {
                case .findServers(let end):
                    let servers = try await candidates(isAgain: attempts.failedRounds > 0, by: end)
                    attempts.begin(servers, at: time.now)
                    isFirst = true
                case .ask(let server, let end):
                    let answer = try await ask(server, end)
                    // A response from the first server changes nothing, because a concurrent request might have found a
                    // better server since.
                    if !isFirst { prefer(server) }
                    return Answered(value: answer, wasRepeated: attempts.mayHaveHappened)
                case .wait(let pause, let least):
                    doubtServers()
                    await time.sleep(until: min(deadline, time.now + max(time.spread(pause), least)))
                case .giveUp: break
                }
            } catch {
                logger.debug("\(error.failure)")
                attempts.note(error)
                isFirst = false
            }
            if case .giveUp(let failure) = step {
                throw failure ?? StoreFailure(.unreachable, "\(Self.name): no time left to ask")
            }
        }
    }
}
