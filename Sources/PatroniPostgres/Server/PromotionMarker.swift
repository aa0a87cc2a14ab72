// Records a promotion request in the data directory, so that the next agent finds it.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// PostgreSQL removes its `promote` file when it accepts the request, which can be long before it opens as a primary. The marker
/// exists from before the request until the server has been seen as a primary, or stopped. It needs no fsync, because a request
/// does not survive the postmaster.
enum PromotionMarker {
    static func path(in dataDirectory: String) -> String { dataDirectory + "/patroni.promoting" }
}

extension LocalDatabase {
    /// Called right before the request.
    func markPromotionRequest() async throws(JobFailure) {
        let path = PromotionMarker.path(in: settings.dataDirectory)
        do throws(FileError) {
            try await changeOffPool(path) { () throws(FileError) in try GroupAccess.createFile(path) }
        } catch { throw JobFailure(error.description) }
        hasPromotionMarker = true
        fencer?.setPromotionPending(true)
    }

    func clearPromotionRequest(by deadline: Moment) async {
        let path = PromotionMarker.path(in: settings.dataDirectory)
        hasPromotionMarker = false
        fencer?.setPromotionPending(false)
        _ = await offPool(by: deadline, time: time) { unlink(path) }
    }

    /// Returns whether the server with this status might still act on a promotion request.
    func trackPromotionRequest(_ status: ServerStatus, by deadline: Moment) async -> Bool {
        // A base backup can contain the marker of its source, so it is always removed from a stopped server's directory.
        if status == .stopped || status.isPrimary && hasPromotionMarker != false {
            await clearPromotionRequest(by: deadline)
        } else if hasPromotionMarker == nil {
            let path = PromotionMarker.path(in: settings.dataDirectory)
            let exists = await offPool(by: deadline, time: time) { FileReading.exists(path) }
            hasPromotionMarker = hasPromotionMarker ?? exists
        }
        return hasPromotionMarker == true
    }
}
