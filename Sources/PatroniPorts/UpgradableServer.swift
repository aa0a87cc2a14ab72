// What the agent needs of its PostgreSQL for a major upgrade.

import PatroniCore

/// The old cluster stays usable until ``openUpgraded()``.
package protocol UpgradableServer: Sendable {
    /// Rehearses the upgrade. Leaves nothing behind and does not affect clients.
    func examine(_ question: UpgradeQuestion, by deadline: Moment) async -> UpgradeReport

    /// Rehearses the upgrade and creates the empty new cluster, on a timeline after `lastTimeline`. Does not affect clients.
    func prepareUpgrade(
        _ question: UpgradeQuestion, lastTimeline: Timeline?, by deadline: Moment
    ) async throws(JobFailure)
    /// Fills the new cluster from the stopped old one.
    func convert(by deadline: Moment) async throws(JobFailure) -> ConversionResult
    /// Replaces the data directory with the new cluster. Can be repeated. The configuration has to be reloaded afterwards.
    func openUpgraded() async throws(JobFailure)
    /// Removes the new cluster and makes the old one startable again.
    func withdrawUpgrade() async throws(JobFailure)
    /// Withdraws what a killed agent has left, unless the DCS has to decide about it. Called before the first look.
    func findInterruptedUpgrade() async
    /// Collects planner statistics.
    func analyze(by deadline: Moment) async throws(JobFailure)

    /// The directory of the new version's binaries; nil if those in use are new enough.
    func findPrograms(_ question: UpgradeQuestion, by deadline: Moment) async throws(JobFailure) -> String?
    /// The configuration has to be reloaded afterwards.
    func usePrograms(in folder: String) async throws(JobFailure)
    /// Takes a base backup of the upgraded leader beside the stopped old cluster.
    func copyUpgraded(
        from leader: Member, _ plan: MajorUpgrade, deletion: OldDataDeletion
    ) async throws(JobFailure) -> UpgradedCopy
    /// Deletes a replica's copy of the old cluster. The caller has seen an up-to-date replica of the new one.
    func deleteRetiredCopy() async
}

/// Whether a member can delete the old cluster before it has a copy of the new one.
package enum OldDataDeletion: Sendable, Hashable {
    case forbidden
    /// Another replica has the new cluster. The old data are deleted if they are in the way and hold nothing unique.
    case redundant
    /// An operator has requested the reinitialization.
    case requested
}

package enum UpgradedCopy: Sendable, Hashable {
    /// The copy is complete and waits for ``UpgradableServer/openUpgraded()``.
    case staged
    /// The data directory cannot be exchanged, and its deletion is allowed.
    case needsEmptyDirectory
}

/// Defaults for a server that never changes its version.
extension UpgradableServer {
    private var unsupported: JobFailure { JobFailure("this server cannot be upgraded") }

    package func examine(_ question: UpgradeQuestion, by deadline: Moment) async -> UpgradeReport {
        UpgradeReport([UpgradeFinding(.obstacle, unsupported.explanation)])
    }
    package func prepareUpgrade(
        _ question: UpgradeQuestion, lastTimeline: Timeline?, by deadline: Moment
    ) async throws(JobFailure) { throw unsupported }
    package func convert(by deadline: Moment) async throws(JobFailure) -> ConversionResult { throw unsupported }
    package func openUpgraded() async throws(JobFailure) {}
    package func withdrawUpgrade() async throws(JobFailure) {}
    package func findInterruptedUpgrade() async {}
    package func analyze(by deadline: Moment) async throws(JobFailure) {}
    package func findPrograms(_ question: UpgradeQuestion, by deadline: Moment) async throws(JobFailure) -> String? {
        nil
    }
    package func usePrograms(in folder: String) async throws(JobFailure) {}
    package func copyUpgraded(
        from leader: Member, _ plan: MajorUpgrade, deletion: OldDataDeletion
    ) async throws(JobFailure) -> UpgradedCopy { throw unsupported }
    package func deleteRetiredCopy() async {}
}

/// A part of a job that runs in a task of its own, so that it can be cancelled independently of the job.
package struct ChildJob: Sendable {
    private let task: Task<JobFailure?, Never>

    package init(_ work: @escaping @Sendable () async throws(JobFailure) -> Void) {
        task = Task { () -> JobFailure? in
            do throws(JobFailure) { try await work() } catch { return error }
            return nil
        }
    }

    package func cancel() { task.cancel() }

    /// If the calling task is cancelled, `forwards` decides whether this one is cancelled too.
    package func finish(forwardingCancellation forwards: @Sendable () -> Bool = { false }) async throws(JobFailure) {
        let failure = await withTaskCancellationHandler {
            await task.value
        } onCancel: {
            if forwards() { task.cancel() }
        }
        if let failure { throw failure }
    }
}
