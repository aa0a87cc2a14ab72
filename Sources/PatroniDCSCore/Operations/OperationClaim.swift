// A command's hold on the `operation` key.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The claim is renewed in the background until ``end(_:)``. A command that was frozen or cut off can have lost it, so
/// the command calls ``confirm(_:phase:)`` before each change.
package actor OperationClaim {
    static let renewalInterval = Duration.seconds(2)

    package nonisolated let id: String
    private let dcs: OperationDCS
    /// The value that this command has written last.
    private var written: ClusterOperation
    private var renewal: Task<Void, Never>?

    private init(_ written: ClusterOperation, in dcs: OperationDCS) {
        (id, self.written, self.dcs) = (written.id, written, dcs)
    }

    /// Claims the key for `operation`. Throws the reason if another operation is in progress.
    package static func acquire(_ operation: ClusterOperation, in dcs: OperationDCS, willWait: (String) -> Void)
        async throws(Finding) -> OperationClaim
    {
        try await dcs.requireAvailability(for: operation.kind, willWait: willWait)
        var operation = operation
        try await dcs.update { cluster throws(Finding) -> (ClusterOperation, ClusterOperation?)? in
            // The write might have succeeded even though its response was lost.
            if cluster.claim == operation { return nil }
            if let obstacle = cluster.obstacle(toStarting: operation.kind) { throw obstacle }
            operation.revision = (cluster.claim?.revision ?? 0) + 1
            return (operation, cluster.claim)
        }
        let claim = OperationClaim(operation, in: dcs)
        await claim.startRenewal()
        return claim
    }

    /// Renews the claim and publishes the progress. Throws if the command is no longer allowed to continue.
    package func confirm(_ progress: String? = nil, phase: ClusterOperation.Phase? = nil) async throws(Finding) {
        var sentAt = dcs.time.now
        // If the process was frozen during the request, the claim might have expired since the write.
        repeat {
            try await renew(within: .seconds(60)) { claim in
                (claim.progress, claim.phase) = (progress ?? claim.progress, phase ?? claim.phase)
                sentAt = dcs.time.now
            }
        } while dcs.time.now - sentAt > ClusterOperation.lifetime / 2
    }

    /// Stops the renewal, and applies `change` to the key if it still has this claim. If that fails, the claim expires.
    package func end(_ change: @Sendable (inout ClusterOperation) -> Void) async {
        renewal?.cancel()
        await renewal?.value
        _ = try? await dcs.update(within: .seconds(5)) { cluster -> (ClusterOperation, ClusterOperation?)? in
            guard let stored = cluster.claim, stored.id == id, stored.isHeldByCommand else { return nil }
            return (stored.updated(change), stored)
        }
    }

    /// Runs `body`, and then ends the claim with its outcome.
    package nonisolated func endAfter<Failure>(_ body: () async throws(Failure) -> Void) async throws(Failure) {
        do { try await body() } catch {
            await end { $0.phase = .failed }
            throw error
        }
        await end { $0.phase = .finished }
    }

    private func startRenewal() {
        renewal = Task { [time = dcs.time] in
            while true {
                await time.sleep(until: time.now + Self.renewalInterval)
                if Task.isCancelled { return }
                try? await renew(within: Self.renewalInterval) { _ in }
            }
        }
    }

    /// A claim that has expired is renewed as long as no other operation has replaced it.
    private func renew(within timeout: Duration, _ change: (inout ClusterOperation) -> Void) async throws(Finding) {
        let confirmedRevision = written.revision
        var next = written
        try await dcs.update(within: timeout) { cluster throws(Finding) -> (ClusterOperation, ClusterOperation?)? in
            if let obstacle = cluster.obstacle(toRunningPlanOf: written.kind) { throw obstacle }
            guard let stored = cluster.claim, stored.id == id, stored.driver == written.driver,
                stored.phase != .cancelled, stored.revision >= confirmedRevision
            else {
                throw Finding(
                    .blocking,
                    "the \(written.kind.name) has lost its claim, because another operation has started or the DCS was restored",
                    hint: "Check the cluster with \"patronictl why\", and repeat the command.")
            }
            next = written
            change(&next)
            next.revision = stored.revision + 1
            return (next, stored)
        }
        if next.revision > written.revision { written = next }
    }
}

extension ClusterOperation {
    /// Creates the claim of a command that runs on this host.
    package init(_ kind: Kind, command: String, progress: String = "starting") {
        self.init(
            kind, id: String(SystemInfo.randomNumber, radix: 16), driver: "\(command) on \(SystemInfo.hostName)",
            progress: progress)
    }
}
