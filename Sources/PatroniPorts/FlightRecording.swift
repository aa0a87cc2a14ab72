// The interface through which an agent writes its flight record.

import PatroniDiagnostics

/// Stores flight record entries. Writing never blocks and never fails.
package protocol FlightRecording: Sendable {
    func write(_ entry: FlightEntry)
    /// Returns the entries from earlier runs of the agent, oldest first. Reading them can be slow, so the agent does
    /// not have to wait for the result.
    func earlierEntries() async -> [FlightEntry]
}

/// Discards all entries. It is used in tests, in the simulator and when the flight record is disabled.
package struct NoFlightRecord: FlightRecording {
    package init() {}
    package func write(_ entry: FlightEntry) {}
    package func earlierEntries() async -> [FlightEntry] { [] }
}
