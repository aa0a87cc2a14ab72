// Determines which of a replica's logical slots are safe to use after a failover.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

@PostgresActor
final class LogicalSlotVerifier {
    private let instance: LocalInstance
    private let time: any TimeSource
    private let log: Logger

    private var readiness = LogicalSlotFailoverSafety()
    /// The names of the logical slots that are not yet verified as safe for failover. Their consumers might miss
    /// changes after a promotion.
    private(set) var unverifiedSlots: [String] = []

    init(_ base: BaseComponents) {
        instance = base.instance
        time = base.time
        log = base.log
    }

    /// Compares the `catalog_xmin` of each unverified logical slot with the leader's (HA-275). A slot that needs WAL
    /// which this replica no longer has is never considered safe.
    func verify(_ round: SlotReconciliationResult, _ desired: SlotRequirements, by deadline: Moment) async {
        await compareWithLeader(
            round.catalogXmins.filter { !round.slotsMissingWAL.contains($0.key) }, desired, by: deadline)
        unverifiedSlots += round.slotsMissingWAL
    }

    /// Marks logical slots as unverified, because they have just been copied from the primary again.
    func markUnverified(_ names: [String]) { readiness.resetRecopiedSlots(names) }

    private func compareWithLeader(_ local: [String: TransactionID], _ desired: SlotRequirements, by deadline: Moment)
        async
    {
        unverifiedSlots = readiness.slotsNotYetSafe(among: local.keys)
        guard !unverifiedSlots.isEmpty, let leader = desired.cluster.leaderMember?.endpoint,
            let server = try? await instance.server()
        else { return }
        let physicalSlot = desired.cluster.topmostReplicaInCascade(of: desired.me, tags: desired.tags).slotName
        do throws(SQLError) {
            var onLeader = try await LogicalSlotStateFiles.catalogXmins(
                of: unverifiedSlots + [physicalSlot], on: leader, server, by: deadline, time: time)
            let physicalHorizon = onLeader.removeValue(forKey: physicalSlot)
            for name in readiness.markNewlySafeSlots(
                physicalSlotCatalogXmin: physicalHorizon, primary: onLeader, local: local)
            {
                log.info("Logical slot \(name) is safe to be used after a failover")
            }
            unverifiedSlots = readiness.slotsNotYetSafe(among: local.keys)
        } catch { log.debug("could not verify that the logical slots are safe to use after a failover: \(error)") }
    }
}
