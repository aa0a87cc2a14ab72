// Proves from their control files that a stopped replica has the same table contents as the stopped primary.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// The lines of `pg_controldata` that a replica copies from the primary when it flushes its files at a checkpoint.
///
/// A replay position proves nothing about the files, and neither do page checksums or `pg_amcheck`. The contents of the
/// checkpoint record distinguish two histories that have a checkpoint at the same LSN.
struct ControlFingerprint: Sendable {
    private static let labelPrefixes = [
        "Database system identifier", "Latest checkpoint", "Time of latest checkpoint", "Backup start location",
        "Data page checksum version",
    ]

    private let lines: [(label: String, value: String)]

    init(lines: [(label: String, value: String)]) { self.lines = lines }

    init(of directory: FilePath, binaries: PostgresBinaries, time: any TimeSource) async throws(JobFailure) {
        let reader = ControlDataReader(dataDirectory: directory, binaries: binaries, time: time)
        do throws(ControlDataError) {
            lines = try await reader.pgControldataOutput(environment: ["TZ": "UTC"], by: time.now + .seconds(60))
        } catch { throw JobFailure(error.description) }
    }

    subscript(label: String) -> String? { lines.first { $0.label == label }?.value }

    private var compared: [(label: String, value: String)] {
        lines.filter { Self.labelPrefixes.contains(where: $0.label.hasPrefix) }
    }

    var values: [String] { compared.map(\.value) }

    /// Throws unless this is the control file of a replica that was shut down at the primary's final checkpoint.
    func requireReplica(matching primary: [String]) throws(JobFailure) {
        let state = self["Database cluster state"] ?? "unknown"
        guard state == ControlState.shutDownInRecovery.rawValue else {
            throw JobFailure("this member was not shut down cleanly as a replica (its state is \"\(state)\")")
        }
        guard compared.count == primary.count, self["Latest checkpoint location"] != nil else {
            throw JobFailure("the output of pg_controldata has other fields than on the primary")
        }
        for (own, theirs) in zip(compared, primary) where own.value != theirs {
            throw JobFailure("\"\(own.label)\" is \(own.value) on this replica, but was \(theirs) on the primary")
        }
    }
}
