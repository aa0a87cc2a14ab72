// Reads the state of the virtual IP on this node.

import PatroniAssessment
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension VirtualIPReport {
    /// The patroni-vip service updates its status every two seconds.
    private static let maximumStatusAge = Duration.seconds(10)

    /// Returns nil if no virtual IP is configured. The assigned addresses come from the kernel, so they are correct
    /// even if the patroni-vip service is down.
    package static func read(_ settings: VirtualIPSettings?, time: any TimeSource) async -> VirtualIPReport? {
        guard let settings else { return nil }
        return await offPool {
            let status = VirtualIPServiceStatus(try? JSON.parse(FileReading.bytes(settings.statusFile)))
            let configured = settings.addresses.map(\.address)
            let local = InterfaceAddress.all.map(\.address)
            var report = VirtualIPReport(
                configured: configured.map(\.description),
                assigned: configured.filter(local.contains).map(\.description),
                service: status.flatMap { time.now - $0.updatedAt < maximumStatusAge ? $0 : nil })
            report.notListening = settings.addressesWithoutListener.map(\.description)
            return report
        }
    }
}
