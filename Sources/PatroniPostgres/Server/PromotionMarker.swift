// Records a promotion request in the data directory, so that the agent still finds the request after a restart.

import PatroniConfiguration
import SystemPackage

/// A marker file that shows that a promotion is pending. It is created before the promotion is requested, and removed
/// when PostgreSQL is observed to be a primary or to be stopped. PostgreSQL's own `promote` file cannot serve this
/// purpose, because PostgreSQL removes it as soon as it accepts the request, which can be long before it becomes a
/// primary. The marker needs no fsync, because a request ends when the postmaster exits.
enum PromotionMarker {
    static func path(in dataDirectory: FilePath) -> FilePath { AgentFile.promotion.path(in: dataDirectory) }
}
