// The advice to copy a member anew. It costs the most, so it comes last and names its size and time.

import PatroniClusterModel
import PatroniSupport

extension CopyAdvice {
    /// What a link of 1 Gbit/s carries in a second.
    private static let pace = 100_000_000

    /// `36 GB, at 100 MB/s some 6 min`.
    package static func cost(_ size: ByteCount) -> String {
        "\(size.short), at 100 MB/s some \(Duration.seconds(max(1, size.bytes / Int64(pace))).spoken)"
    }
}

extension Assessment {
    /// What a new copy costs; nil: the leader has not told the size of its data.
    package var copyCost: String? {
        Self.leader(in: facts).flatMap { facts.answers[$0]?.writes?.dataSize }.map(CopyAdvice.cost)
    }

    /// The reason without the advice, and the advice with its cost. Nil: something else than a new copy may help.
    func copyAdvice(for name: MemberName, in reason: String, needsReinit: Bool) -> (why: String, cure: String)? {
        let copy = "its data anew\(key("i", "reinit \(facts.scope) \(name)"))\(copyCost.map { ": \($0)" } ?? "")."
        guard needsReinit else {
            // PostgreSQL's words for a standby that has WAL which the leader never had.
            guard !facts.settings.usePgRewind, reason.contains("is not in this server's history") else { return nil }
            return (reason, "Switch postgresql.use_pg_rewind on, or copy \(copy)")
        }
        // The advice names the full command, which makes the member's own hint redundant.
        return (reason.replacing(" " + CopyAdvice.mark, with: "", maxReplacements: 1), "Copy \(copy)")
    }
}
