// Records a promotion request in the data directory, so that the next agent finds it.

import SystemPackage

/// A marker file that exists from before a promotion request until the server has been observed as a primary or as
/// stopped. PostgreSQL removes its own `promote` file when it accepts the request, which can be long before it becomes
/// a primary. The marker needs no fsync, because a request does not survive the postmaster.
enum PromotionMarker {
    static func path(in dataDirectory: FilePath) -> FilePath { dataDirectory.appending("patroni.promoting") }
}
