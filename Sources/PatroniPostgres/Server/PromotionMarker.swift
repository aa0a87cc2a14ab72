// Records a promotion request in the data directory, so that the next agent finds it.

import SystemPackage

/// PostgreSQL removes its `promote` file when it accepts the request, which can be long before it opens as a primary. The marker
/// exists from before the request until the server has been seen as a primary, or stopped. It needs no fsync, because a request
/// does not survive the postmaster.
enum PromotionMarker {
    static func path(in dataDirectory: FilePath) -> FilePath { dataDirectory.appending("patroni.promoting") }
}
