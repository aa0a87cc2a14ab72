// The model has no WAL archive that a skipped timeline ID could break.

import PatroniSupport

extension SimulatedServer {
    func canArchiveSkippedTimelines(by deadline: Moment) async -> Bool { true }
}
