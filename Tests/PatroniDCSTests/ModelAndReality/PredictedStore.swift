// The scenario in the simulator's store.

import PatroniClusterModel
import PatroniDCSCore
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import TestSupport

@testable import PatroniSimulation

/// Two or three members' clients of one model store, without agents.
final class PredictedStore {
    private let world: SimulationWorld
    private var clients: [String: StoreClient] = [:]
    private var heard: [String: Heard] = [:]
    private static let names = ["alpha", "beta", "gamma"]

    init() {
        var plan = SimulationPlan(seed: 1, mode: .noFaults)
        plan.members = Self.names.map { _ in SimulationPlan.MemberPlan() }
        world = SimulationWorld(plan, configurationCache: SimulatedConfigurationCache())
    }

    private final class Heard: Sendable {
        let news = Mutex<[DCSChange]>([])
    }

    func take(_ step: StoreStep, ttl: Duration) -> String {
        switch step {
        case .open(let name):
            open(name, ttl)
            return ask(name, .read)
        case .openBlind(let name): open(name, ttl)
        case .ask(let name, let deed): return ask(name, deed)
        case .pass(let time): world.advanceTime(time)
        case .freeze, .kill: world.setDCSOutage(isOn: true, renewsSessions: false)
        case .thaw: end(isForgiving: false)
        case .start: end(isForgiving: true)
        }
        return ""
    }

    private func end(isForgiving: Bool) {
        world.setDCSOutage(isOn: false, renewsSessions: isForgiving)
        world.advanceTime(.seconds(2))
    }

    private func open(_ name: String, _ ttl: Duration) {
        guard let member = Self.names.firstIndex(of: name) else { return }
        let store = world.openDCS(member, ttl: ttl, loopWait: .seconds(1))
        clients[name] = StoreClient(store)
        let (changes, ears) = (store.changes, Heard())
        heard[name] = ears
        _ = world.runUntilComplete {
            Task { @Sendable in for await change in changes { ears.news.withLock { $0.append(change) } } }
        }
    }

    private func ask(_ name: String, _ deed: Deed) -> String {
        guard let client = clients[name], let member = Self.names.firstIndex(of: name) else { return "nobody" }
        let end = world.members[member].clock.localTime(atGlobal: world.now) + .seconds(2 * Patience.stretch)
        return world.runUntilComplete { await client.ask(deed, by: end) } ?? "never"
    }

    /// The truth, and what each client has heard since it was last looked at.
    func seen() -> (cluster: Cluster, news: [String: [DCSChange]]) {
        world.advanceTime(.milliseconds(50))
        let news = heard.mapValues { ears in
            ears.news.withLock { news in
                defer { news = [] }
                return told(news)
            }
        }
        return (world.dcs.cluster, news)
    }
}
