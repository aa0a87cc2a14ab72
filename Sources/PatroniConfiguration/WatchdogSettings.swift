// The `watchdog` section. The watchdog device resets the host if PostgreSQL is still running as a primary when the
// leader lock is about to expire (CFG-189 to CFG-192).

import SystemPackage

/// The watchdog device, its timeout, and whether this member can be the leader without it.
package struct WatchdogSettings: Sendable, Equatable {
    package enum Mode: String, Sendable, Equatable {
        case off
        /// The watchdog is used if one is available.
        case automatic
        /// This member cannot become the leader without a working watchdog.
        case required
    }

    package enum Driver: Sendable, Equatable {
        case linux, testing
        case unknown(String)
    }

    package var mode = Mode.automatic
    package var device: FilePath = "/dev/watchdog"
    /// The number of seconds subtracted from `ttl` to get the device timeout. If nil, the device timeout is half of
    /// `ttl`.
    package var safetyMarginSeconds: Int? = 5
    package var driver = Driver.linux
    /// The text of `watchdog.mode` if it is not a valid mode, for use in the warning.
    private var unknownMode: String?

    package init() {}

    init(_ reader: SettingsReader) {
        let word = reader.text("watchdog.mode") ?? ""
        // Accept "false" too, because YAML parses an unquoted `off` as the Boolean false.
        switch word.lowercased() {
        case "automatic", "auto": mode = .automatic
        case "required", "require": mode = .required
        case "off", "disable", "disabled", "false": mode = .off
        default: (mode, unknownMode) = (.off, word)
        }
        device = reader.path("watchdog.device") ?? device
        let margin = reader.integer("watchdog.safety_margin") ?? 5
        safetyMarginSeconds = margin < 0 ? nil : margin
        switch reader.text("watchdog.driver") {
        case "default", "", nil: driver = .linux
        case "testing": driver = .testing
        case let other?: driver = .unknown(other)
        }
    }

    /// A warning if `watchdog.mode` or `watchdog.driver` is invalid and the watchdog is therefore not used.
    package var warning: String? {
        if let unknownMode {
            return """
                the watchdog is disabled: invalid value "\(unknownMode)" for setting "watchdog.mode": expected \
                off, automatic or required
                """
        }
        guard mode == .automatic, case .unknown(let driver) = driver else { return nil }
        return "the watchdog is disabled: unrecognized value \"\(driver)\" for setting \"watchdog.driver\""
    }
}
