// Gathers the local conditions that explain a member's state in `patronictl why`.

import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension LocalDatabase {
    func conditions(by deadline: Moment) async -> ServerConditions {
        var conditions = ServerConditions()
        let files = ServerFiles(settings)
        // After the deadline the volume might be hung, and one more call would block one more thread.
        if time.now < deadline { conditions.fullVolume = await offPool(by: deadline) { FullVolume.find(files) } ?? nil }
        conditions.applyDelay = await inspection.applyDelay
        conditions.rewindObstacle = rewindObstacle
        return conditions
    }
}
