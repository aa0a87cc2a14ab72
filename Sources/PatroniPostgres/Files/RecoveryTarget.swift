// The recovery target that a restore tool or an operator has left in a data directory.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The point at which a point-in-time recovery stops.
struct RecoveryTarget: Sendable, Hashable, CustomStringConvertible {
    private static let stopPointParameters = [
        "recovery_target", "recovery_target_lsn", "recovery_target_name", "recovery_target_time", "recovery_target_xid",
    ]

    /// The target settings as written, without quotes.
    private var settings = Parameters()

    /// Parses the contents of configuration files, in which later lines take precedence. Returns nil if no target is
    /// set.
    init?(configuration text: String) {
        for line in text.splitAtLineFeeds() {
            guard let setting = ConfigurationLine(line) else { continue }
            let (name, value) = (setting.name, setting.value)
            let isTimeline = name == "recovery_target_timeline"
            guard isTimeline || Self.stopPointParameters.contains(name) else { continue }
            settings[name] = value.isEmpty || isTimeline && value == "latest" ? nil : value
        }
        if settings.isEmpty { return nil }
    }

    /// Returns the recovery target of a restored data directory, or nil if no recovery is pending. The signal files
    /// show whether recovery is pending, because PostgreSQL removes them at the end of recovery but leaves the target
    /// settings. This call blocks.
    static func pending(in files: ServerFiles) -> RecoveryTarget? {
        let isStandby = FileReading.exists(files.standbySignal)
        let isRecovery = FileReading.exists(files.recoverySignal)
        guard isRecovery || isStandby && FileReading.exists(files.dataDirectory.appending("backup_label")) else {
            return nil
        }
        let texts = [files.mainConfigurationFile, files.autoConfFile].compactMap {
            try? FileReading.text($0, limit: ServerFileWriter.maximumFileSize)
        }
        guard let target = RecoveryTarget(configuration: texts.joined(separator: "\n")) else { return nil }
        return target.hasStopPoint || !isStandby ? target : nil
    }

    /// Whether a stop point is set. If only a timeline is set, recovery runs to the end of the archive.
    var hasStopPoint: Bool { Self.stopPointParameters.contains { settings[$0] != nil } }

    var description: String { settings.sorted.map { "\($0.name) = '\($0.value)'" }.joined(separator: ", ") }
}
