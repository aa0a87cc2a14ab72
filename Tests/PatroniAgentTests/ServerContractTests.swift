// The three servers that keep the contract: PostgreSQL itself, the simulator's model, and the one of these tests.

import Glibc
import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniLoop
@testable import PatroniPostgres
@testable import PatroniSimulation

@Suite(.fewAtATime) struct ServerContractTests {
    @Test(.inVirtualTime) func `the server of these tests`() async {
        let server = ModelServer("alpha", World())
        await server.place(.stopped, control: .shutDown)
        await server.trouble { $0.startTakes = .seconds(2) }
        let contract = ServerContract(server: ManagedServer(server), time: VirtualTime.current, startTakes: .seconds(2))
        #expect(await contract.answer() == ServerContract.answers)
    }

    @Test(arguments: UInt64(1)...5)
    func `the simulator's`(_ seed: UInt64) throws {
        let world = PatroniSimulation.SimulationWorld(
            SimulationPlan(seed: seed, mode: .noFaults), configurationCache: SimulatedConfigurationCache())
        _ = world.openDCS(0, ttl: .seconds(30), loopWait: .seconds(10))
        try world.postgresServers.createDatabase(on: ServerID(0), at: world.now)
        let contract = ServerContract(
            server: ManagedServer(SimulatedServer(world: world, agentProcessID: 0)),
            time: SimulatedTime(world: world, agentProcessID: 0),
            startTakes: .milliseconds(120))
        #expect(world.runUntilComplete { await contract.answer() } == ServerContract.answers)
    }

    @Test func `PostgreSQL`() async throws {
        let lab = try await OwnPostgres()
        let contract = ServerContract(server: lab.database.server, time: SystemClock(), startTakes: .seconds(2))
        let found = await contract.answer()
        await lab.remove()
        #expect(found == ServerContract.answers)
    }
}
