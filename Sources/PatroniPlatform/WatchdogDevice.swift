// A device that resets the host unless the agent sends keepalives in time (HA-297).

import CPlatform
import Glibc
import SystemPackage

/// An open watchdog device. Its countdown starts as soon as the device is opened. Any call can block on slow hardware.
///
/// The descriptor is close-on-exec, because the countdown cannot be stopped while any process has the device open.
package struct WatchdogDevice: Sendable {
    package enum Driver: Sendable, Hashable {
        case linux
        /// A fake watchdog for tests. The device is a named pipe, and each ioctl is replaced by writing a line of text
        /// to it (HA-373).
        case testPipe
    }

    package let path: FilePath
    package let name: String
    package let supportsSettingTimeout: Bool
    /// Whether the driver reports that the watchdog can be disabled. The report can be wrong, and only ``disarm()``
    /// gives the actual result.
    package internal(set) var canBeStopped: Bool
    /// The number of seconds that the device waits for the next ``keepAlive()``.
    package private(set) var timeoutSeconds: Int
    private let driver: Driver
    private let descriptor: Int32

    /// Returns the reason why the device at `path` cannot be opened, or nil if none is found. It checks only existence
    /// and write permission, because opening the device would arm the watchdog.
    package static func reasonCannotOpen(_ path: FilePath) -> String? {
        if !FileReading.exists(path) { return "watchdog device \"\(path)\" does not exist" }
        return SystemInfo.isWritable(path)
            ? nil : "this user does not have write permission on watchdog device \"\(path)\""
    }

    package init(opening path: FilePath, as driver: Driver) throws(FileError) {
        // Without O_NONBLOCK, opening a pipe would block until it has a reader.
        let descriptor = open(path.string, O_WRONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { throw FileError("open", path, .last) }
        do throws(FileError) {
            let found = try Self.queryNameAndCapabilities(descriptor, path, driver)
            (name, supportsSettingTimeout, canBeStopped) = (found.name, found.takesTimeout, found.canBeStopped)
            timeoutSeconds = try driver == .testPipe ? 60 : Self.timeout(descriptor, path)
        } catch {
            // If the file is not a watchdog device, close it without writing to it. Otherwise stop the countdown that
            // opening the device has started.
            if error.cause == .system(Errno(ENOTTY)) { close(descriptor) } else { try? Self.stop(descriptor, path) }
            throw error
        }
        (self.path, self.driver, self.descriptor) = (path, driver, descriptor)
    }

    /// Sets the timeout and restarts the countdown. The driver might round the value, so read ``timeoutSeconds`` for
    /// the effective timeout.
    package mutating func setTimeout(_ seconds: Int) throws(FileError) {
        switch driver {
        case .linux:
            guard cplatform_watchdog_set_timeout(descriptor, Int32(clamping: seconds)) == 0 else {
                throw FileError("set the timeout of watchdog device", path, .last)
            }
            timeoutSeconds = try Self.timeout(descriptor, path)
        case .testPipe:
            try Self.write("Ctimeout=\(seconds)\n", descriptor, path)
            timeoutSeconds = seconds
        }
    }

    /// Restarts the countdown.
    package func keepAlive() throws(FileError) { try Self.write("1", descriptor, path) }

    /// Stops the countdown and keeps the device open. Returns false if the countdown cannot be stopped, as with a
    /// driver loaded with `nowayout`. In that case, closing the device leads to a host reset.
    package func disarm() -> Bool {
        switch driver {
        case .testPipe: return canBeStopped
        case .linux:
            // The constants are WDIOC_SETOPTIONS and WDIOS_DISABLECARD from linux/watchdog.h.
            var options: Int32 = 1
            if ioctl(descriptor, 0x8004_5704, &options) == 0 { return true }
            // If the driver does not support the disable request, rely on whether the driver claims that the device can
            // be stopped.
            return errno != EBUSY && canBeStopped
        }
    }

    /// Stops the countdown if possible, and always closes the device.
    package func stop() throws(FileError) { try Self.stop(descriptor, path) }

    private static func stop(_ descriptor: Int32, _ path: FilePath) throws(FileError) {
        defer { close(descriptor) }
        try write("V", descriptor, path)
    }

    private static func write(_ text: String, _ descriptor: Int32, _ path: FilePath) throws(FileError) {
        var rest = Array(text.utf8)[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            if count < 0 { throw FileError("write to", path, .last) }
            rest = rest.dropFirst(count)
        }
    }

    private static func timeout(_ descriptor: Int32, _ path: FilePath) throws(FileError) -> Int {
        var seconds: Int32 = 0
        guard cplatform_watchdog_timeout(descriptor, &seconds) == 0 else {
            throw FileError("get the timeout of watchdog device", path, .last)
        }
        return Int(seconds)
    }

    private static func queryNameAndCapabilities(
        _ descriptor: Int32, _ path: FilePath, _ driver: Driver
    ) throws(FileError) -> (name: String, takesTimeout: Bool, canBeStopped: Bool) {
        if driver == .testPipe { return ("Watchdog test harness", true, true) }
        var found = cplatform_watchdog()
        guard cplatform_watchdog_describe(descriptor, &found) == 0 else {
            throw FileError("get the capabilities of watchdog device", path, .last)
        }
        let name = withUnsafeBytes(of: &found.name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
        return (name, found.takes_timeout, found.can_be_stopped)
    }
}
