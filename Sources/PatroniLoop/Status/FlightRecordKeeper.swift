// Maintains the flight record, which is the log of decisions and events that `patronictl why` shows.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class FlightRecordKeeper {
    private(set) var flightLog = FlightLog()

    private let config: ActiveConfiguration
    private let recording: any FlightRecording
    private let time: any TimeSource
    private let log: Logger

    init(config: ActiveConfiguration, recording: any FlightRecording, time: any TimeSource, log: Logger) {
        self.config = config
        self.recording = recording
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var now: Moment { time.now }

    /// Loads the entries of previous agent processes in the background, so that a slow disk cannot delay renewal of the
    /// leader lock.
    func loadInBackground(isolation: isolated any Actor = #isolation) {
        Task {
            _ = isolation
            let earlier = await recording.earlierEntries()
            flightLog.prepend(earlier)
        }
    }

    func record(_ event: FlightEntry.Event) {
        recording.write(flightLog.record(FlightEntry(at: time.wallTime, member: me, event: event)))
    }

    /// Adds the cycle to the flight record, unless the cycle changed nothing. Returns true if it was added.
    func recordCycle(_ cycle: CycleRecord, role: MemberRole) -> Bool {
        guard let entry = flightLog.record(cycle, role: role) else { return false }
        recording.write(entry)
        return true
    }

    /// Logs and records why no member can be promoted, unless the report is unchanged. Nil clears the current report.
    func recordElectionReport(_ report: ElectionReport?) {
        guard let changed = flightLog.updateElection(report) else { return }
        log.info("\(changed.text)")
        record(.noLeader(changed))
    }

    /// Returns true, and records the attempt, if the other members should be queried to complete `report`.
    func beginPeerQueryIfDue(for report: ElectionReport) -> Bool { flightLog.beginPeerQueryIfDue(report, at: now) }
}
