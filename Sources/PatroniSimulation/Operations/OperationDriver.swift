// A command that starts, drives or cancels a cluster operation, with the real code for claims and plans.

import PatroniClusterModel
import PatroniDCSCore
import PatroniLoop
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The command runs on a member's host, and is affected by the network faults of that host.
struct OperationDriver: Sendable {
    private let world: SimulationWorld
    private let processID: Int
    private let dcs: any DCSClient
    private let time: SimulatedTime

    private var operations: OperationDCS { OperationDCS(dcs, time: time) }
    private var process: SimulatedAgentProcess { world.agentProcesses[processID] }

    init(on host: Int, in world: SimulationWorld) {
        let process = SimulatedAgentProcess(number: world.agentProcesses.count, memberIndex: host)
        world.agentProcesses.append(process)
        world.commandProcesses.append(process)
        let client = world.makeDCS(process, DCSTimings())
        dcs =
            world.plan.injectedBug.map {
                FaultyDCS(inner: client, world: world, agentProcessID: process.number, bug: $0)
            } ?? client
        (self.world, processID, time) = (
            world, process.number, SimulatedTime(world: world, agentProcessID: process.number)
        )
    }

    /// Runs an operation. As an operator would, it repeats a command that was refused, for as long as faults occur.
    func run(_ kind: ClusterOperation.Kind) async {
        for _ in 0..<4 where !process.isDead && world.now < world.startMoment + world.plan.faultsEnd {
            do throws(Finding) {
                switch kind {
                case .restore, .upgrade: try await submitPlan(kind)
                case .rotation, .rollingRestart, .membership: try await performSteps(kind)
                }
                break
            } catch { log("\(kind.name): \(error.message)") }
            await time.sleep(until: time.now + .seconds(12))
        }
        exit()
    }

    func abort() async {
        try? await operations.cancelPlan { (_: ClusterRestore) in Finding(.blocking, "committed") }
        try? await operations.cancelPlan { (_: MajorUpgrade) in Finding(.blocking, "committed") }
        exit()
    }

    private func exit() { if !process.isDead { process.die(at: time.now) } }

    private func log(_ text: String) { if !process.isDead { world.trace.log(world.now, .operatorCommand, text) } }

    private func claim(_ kind: ClusterOperation.Kind) async throws(Finding) -> OperationClaim {
        world.lastRequestID += 1
        let operation = ClusterOperation(kind, id: "\(world.lastRequestID)", driver: "command", progress: "starting")
        return try await OperationClaim.acquire(operation, in: operations, willWait: log)
    }

    private func submitPlan(_ kind: ClusterOperation.Kind) async throws(Finding) {
        try await operations.requireAvailability(for: kind, willWait: log)
        guard let cluster = try? await dcs.readLatestCluster(by: time.now + .seconds(5)),
            let identifier = cluster.systemIdentifier, cluster.configuration?.values["pause"] != true,
            let leader = world.members.first(where: { $0.name == cluster.leaderName })?.agentProcess, !leader.isFrozen,
            let agent = leader.agent
        else { throw Finding(.blocking, "the cluster has no leader, or is in maintenance mode") }
        // A member that misses two upgrades exits with a mismatch of the system identifier, as the manual states.
        if kind == .upgrade,
            world.postgresServers.servers.contains(where: { $0.files?.systemIdentifier ?? identifier != identifier })
        {
            throw Finding(.blocking, "a member still has the data from before the previous upgrade")
        }
        // The version and the target identify the request.
        world.lastRequestID += 1
        let upgrade = UpgradeRequest(version: 16 + world.lastRequestID % 900)
        let restore = RestoreRequest(to: .lsn(LSN(UInt64(world.lastRequestID))))
        let report =
            kind == .upgrade
            ? await agent.rehearseUpgrade(upgrade) : await agent.respond(to: MemberRestoreRequest(.check, restore))
        if let problem = report.firstBlockingProblem { throw Finding(.blocking, problem) }
        // The operator reads the report and confirms.
        await time.sleep(until: time.now + world.random.duration(.zero...(.seconds(4))))
        if kind == .upgrade {
            var plan = MajorUpgrade(upgrade, in: cluster)
            // Every third upgrade uses base backups, and every third keeps no reserve.
            if upgrade.version % 3 != 0 {
                let members = cluster.members.map(\.name)
                plan.linking = ReplicaLinkPlan(members: members, linksLastReplica: upgrade.version % 3 == 1)
            }
            try await operations.submit(plan, after: cluster.upgrade, under: try await claim(kind))
        } else {
            let plan = ClusterRestore(restore, of: identifier, at: time.wallTime, after: cluster.restore)
            try await operations.submit(plan, after: cluster.restore, under: try await claim(kind))
        }
    }

    /// Makes one change for each member. Only a rolling restart has a change that the model knows.
    private func performSteps(_ kind: ClusterOperation.Kind) async throws(Finding) {
        let claim = try await claim(kind)
        try await claim.endAfter { () async throws(Finding) in
            for member in world.members.indices {
                try await claim.confirm("step \(member + 1)", phase: kind == .rotation && member > 0 ? .committed : nil)
                if process.isDead { return }
                world.invariantChecker.operationCheck.recordChange(by: "\(kind.name) \(claim.id)", world)
                world.recordOperationStep()
                if kind == .rollingRestart { world.execute(.restart(member)) }
                await time.sleep(until: time.now + world.random.duration(.milliseconds(200)...(.seconds(8))))
            }
        }
    }
}
