// The recovery target that a restore tool or an operator has left in a data directory.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Where a point-in-time recovery is to stop.
struct RecoveryTarget: Sendable, Hashable, CustomStringConvertible {
    private static let stopPoints = [
        "recovery_target", "recovery_target_lsn", "recovery_target_name", "recovery_target_time", "recovery_target_xid",
    ]

    /// Values as they are written, without their quotes.
    private var settings = Parameters()

    /// Reads the text of configuration files, in which later lines take precedence. Nil if it sets no target.
    init?(configuration text: String) {
        for line in text.splitAtLineFeeds() {
            guard let setting = ConfigurationLine(line) else { continue }
            let (name, value) = (setting.name, setting.value)
            let isTimeline = name == "recovery_target_timeline"
            guard isTimeline || Self.stopPoints.contains(name) else { continue }
            settings[name] = value.isEmpty || isTimeline && value == "latest" ? nil : value
        }
        if settings.isEmpty { return nil }
    }

    /// The target of a restored data directory whose recovery has not ended. PostgreSQL removes the signal file when it
    /// has, and leaves the settings. Blocking.
    static func pending(in files: ServerFiles) -> RecoveryTarget? {
        let isStandby = FileReading.exists(files.standbySignal)
        let isRecovery = FileReading.exists(files.recoverySignal)
        guard isRecovery || isStandby && FileReading.exists(files.data.appending("backup_label")) else { return nil }
        let texts = [files.configuration, files.automaticConfiguration].compactMap {
            try? FileReading.text($0, limit: ServerFileWriter.limit)
        }
        guard let target = RecoveryTarget(configuration: texts.joined(separator: "\n")) else { return nil }
        return target.hasStopPoint || !isStandby ? target : nil
    }

    /// False if only a timeline is set: recovery then runs to the end of the archive.
    var hasStopPoint: Bool { Self.stopPoints.contains { settings[$0] != nil } }

    var description: String { settings.sorted.map { "\($0.name) = '\($0.value)'" }.joined(separator: ", ") }
}
