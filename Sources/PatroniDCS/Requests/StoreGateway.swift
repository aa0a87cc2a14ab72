// The one loop that asks a store's servers: every request to etcd, Consul, ZooKeeper and Kubernetes is repeated here.

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

/// What asks the servers of one store.
protocol StoreGateway: Actor {
    associatedtype Server: Sendable

    /// The store's name in messages.
    static var name: String { get }
    /// How often each server can be asked within the time: see ``Attempts``.
    static var tries: [Int] { get }
    nonisolated var time: any TimeSource { get }
    nonisolated var logger: Logger { get }

    /// The servers to ask, the one in use first. `isAgain`: no server has answered in the round before.
    func candidates(isAgain: Bool, by deadline: Moment) async throws(RequestFailure) -> [Server]
    /// The server has answered after others had not: it is asked first from now on.
    func prefer(_ server: Server)
    /// No server has answered.
    func doubtServers()
}

extension StoreGateway {
    /// Asks server after server until one answers. The failure is the most telling one; whether the request was carried out is
    /// not known then.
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
                    // An answer of the first moves nothing: another call may have found a better server since.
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
