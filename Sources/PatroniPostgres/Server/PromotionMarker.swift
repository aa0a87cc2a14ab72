// Records a promotion request for the next agent.

import PatroniCore

extension LocalDatabase {
    func trackPromotionRequest(_ status: ServerStatus, by deadline: Moment) async -> Bool { false }
}

extension Postmaster {
    var isSuspended: Bool { false }
}
