// Where an agent records its changes.

import PatroniDiagnostics

/// Takes changes; never waits, never fails.
package protocol FlightRecording: Sendable {
    func write(_ entry: FlightEntry)
    /// The entries of earlier runs, oldest first. Reading them takes a while, and nothing has to wait for it.
    func earlier() async -> [FlightEntry]
}

/// Records nothing: for tests, for the simulator, and when the record is switched off.
package struct NoFlightRecord: FlightRecording {
    package init() {}
    package func write(_ entry: FlightEntry) {}
    package func earlier() async -> [FlightEntry] { [] }
}
