// Advice to reinitialize a member, including the size and estimated duration of the base backup. It is offered as a
// last resort.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

extension ReinitAdvice {
    /// The approximate throughput of a 1 Gbit/s link, in bytes per second.
    private static let assumedBackupBytesPerSecond = 100_000_000

    /// Describes the size and duration of a base backup, such as `36 GB, about 6 min at 100 MB/s`.
    package static func sizeAndDurationText(_ size: ByteCount) -> String {
        let duration = Duration.seconds(max(1, size.bytes / Int64(assumedBackupBytesPerSecond)))
        return "\(size.humanReadable), about \(duration.roundedDescription) at 100 MB/s"
    }
}

extension Assessment {
    /// The size and duration of a base backup, or nil if the leader has not reported its data size.
    package var reinitSizeAndDurationText: String? {
        Self.leader(in: facts).flatMap { facts.responses[$0]?.writeReport?.baseBackupSize }.map(
            ReinitAdvice.sizeAndDurationText)
    }

    /// Returns the cause of a member's problem and advice to reinitialize it, including the size and duration of the
    /// base backup. Returns nil if reinitializing might not be necessary.
    func reinitAdvice(for name: MemberName, in reason: String, needsReinit: Bool) -> (why: String, cure: String)? {
        let hint = actionHint(hotkey: "i", command: "reinit \(facts.scope) \(name)")
        let estimate = reinitSizeAndDurationText.map { " Estimated base backup: \($0)." } ?? ""
        let target = "\(name)\(hint).\(estimate)"
        guard needsReinit else {
            // PostgreSQL logs this message if a replica has WAL that the leader never had.
            guard !facts.settings.usePgRewind, reason.contains("is not in this server's history") else { return nil }
            return (reason, "Enable postgresql.use_pg_rewind, or reinitialize \(target)")
        }
        // Remove the generic `patronictl reinit` hint from the member's message, because the advice already contains
        // the full command.
        return (reason.replacing(" " + ReinitAdvice.marker, with: "", maxReplacements: 1), "Reinitialize \(target)")
    }
}
