// Conditional updates of the keys that describe cluster operations, as a command makes them.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// How a command reaches the DCS during an operation.
package struct OperationDCS: Sendable {
    typealias Change<Value> = (Cluster) throws(Finding) -> (new: Value, old: Value?)?

    private static let requestTimeout = Duration.seconds(5)

    private let open: @Sendable () throws(DCSError) -> any DCSClient
    private let closesClients: Bool
    let time: any TimeSource

    package init(_ client: any DCSClient, time: any TimeSource) {
        (open, closesClients, self.time) = ({ client }, false, time)
    }

    /// Opens a client for each request, for an operation that changes the certificates or the members of the DCS.
    package init(time: any TimeSource, opening open: @escaping @Sendable () throws(DCSError) -> any DCSClient) {
        (self.open, closesClients, self.time) = (open, true, time)
    }

    /// Reads the cluster, and writes the change that `decide` returns, if any. After a conflict or an error, both are
    /// repeated until `timeout` has passed. Returns the state that was read last.
    @discardableResult
    func update<Value: OperationKeyValue>(within timeout: Duration = .seconds(30), _ decide: Change<Value>)
        async throws(Finding) -> Cluster
    {
        let deadline = time.now + timeout
        while true {
            let result = await Result.of { () async throws(DCSError) in
                let dcs = try open()
                let result = await Result.of { () async throws(DCSError) in try await exchange(with: dcs, decide) }
                if closesClients { await dcs.close() }
                return try result.get()
            }
            switch result {
            case .success(let outcome): return try outcome.get()
            case .failure(let error) where time.now >= deadline || error.kind == .denied || Task.isCancelled:
                throw Finding(.blocking, "could not access the key \"\(Value.key)\" in the DCS: \(error.explanation)")
            case .failure: await time.sleep(until: time.now + time.jittered(.milliseconds(200)))
            }
        }
    }

    private func exchange<Value: OperationKeyValue>(with dcs: any DCSClient, _ decide: Change<Value>)
        async throws(DCSError) -> Result<Cluster, Finding>
    {
        let cluster = try await dcs.readLatestCluster(by: time.now + Self.requestTimeout)
        let change: (new: Value, old: Value?)?
        do throws(Finding) { change = try decide(cluster) } catch { return .failure(error) }
        guard let change else { return .success(cluster) }
        switch await dcs.write(change.new, over: change.old, by: time.now + Self.requestTimeout) {
        case .written: return .success(cluster)
        case .conflict: throw DCSError(.unavailable, "it was changed concurrently")
        case .unknown(let error): throw error
        }
    }

    /// Returns when an operation of this kind can start, and throws the reason if it cannot. If another command holds
    /// the claim, the method waits for its next renewal. Without one, the claim has expired. `willWait` receives a
    /// message if that takes longer than a renewal.
    package func requireAvailability(for kind: ClusterOperation.Kind, willWait: (String) -> Void) async throws(Finding)
    {
        var seen: (claim: ClusterOperation, since: Moment)?
        var (isWaiting, hasReported) = (true, false)
        while true {
            try await update { cluster throws(Finding) -> (ClusterOperation, ClusterOperation?)? in
                guard let obstacle = cluster.obstacle(toStarting: kind) else {
                    isWaiting = false
                    return nil
                }
                guard let claim = cluster.claim, claim.isHeldByCommand, obstacle == claim.obstacle,
                    seen?.claim ?? claim == claim
                else { throw obstacle }
                let since = seen?.since ?? time.now
                seen = (claim, since)
                return time.now - since >= ClusterOperation.lifetime ? (claim.expired, claim) : nil
            }
            guard isWaiting, let (claim, since) = seen else { return }
            if !hasReported, time.now - since > OperationClaim.renewalInterval * 1.5 {
                hasReported = true
                let left = (since + ClusterOperation.lifetime - time.now).wholeSeconds + 1
                willWait("Waiting up to \(left) s for the claim of an interrupted \(claim.kind.name) to expire")
            }
            await time.sleep(until: time.now + .milliseconds(500))
        }
    }

    // MARK: Plans

    /// Stores a new plan for the leader to execute. `checked` is the stored plan that the precheck was based on.
    package func submit<Plan: ReplacementPlan>(_ plan: Plan, after checked: Plan?, under claim: OperationClaim)
        async throws(Finding)
    {
        var wasSent = false
        let result = await Result.of { () async throws(Finding) in
            try await update { cluster throws(Finding) -> (Plan, Plan?)? in
                let stored = Plan.stored(in: cluster)
                let isUnchanged =
                    stored == checked || checked?.commonStep == .rebuild && stored == checked?.advanced(to: .done)
                // The write might have succeeded even though its response was lost.
                if wasSent, !isUnchanged, stored?.isSameRequest(as: plan) == true { return nil }
                guard isUnchanged, plan.applies(to: cluster), cluster.claim?.id == claim.id else {
                    throw Finding(.blocking, "the cluster has changed since the check", hint: "Repeat the command.")
                }
                wasSent = true
                return (plan, stored)
            }
        }
        await claim.end { [wasSent] in wasSent ? ($0.driver = ClusterOperation.leaderDriver) : ($0.phase = .failed) }
        _ = try result.get()
    }

    /// Cancels the plan in progress. Throws `refusal` if that plan has passed its commit point.
    package func cancelPlan<Plan: ReplacementPlan>(refusal: (Plan) -> Finding) async throws(Finding) {
        var wasSent = false
        try await update { cluster throws(Finding) -> (Plan, Plan?)? in
            let plan = Plan.current(in: cluster)
            if wasSent, plan?.commonStep == .cancelled { return nil }
            guard let plan, plan.isInProgress else {
                throw cluster.unreadablePlanKey == nil
                    ? Finding(.blocking, "no \(Plan.key) is in progress")
                    : cluster.obstacle(toStarting: Plan.kind) ?? Finding(.blocking, "the plan is unreadable")
            }
            guard plan.isUncommitted else { throw refusal(plan) }
            wasSent = true
            return (plan.advanced(to: .cancelled), plan)
        }
    }
}
