// Looks up DNS SRV records.

import CPlatform

/// One SRV record.
package struct SRVRecord: Sendable, Hashable {
    /// The priority. Lower values are preferred.
    package var priority: Int
    package var host: String
    package var port: Int

    /// Returns the records for a name such as `_etcd-client._tcp.example.org` in order of preference. The result is
    /// empty if there are none or no name server responds. `nameServerPort` selects a name server on this host instead
    /// of the system's. This call blocks, for several seconds if DNS is down.
    package static func find(_ name: String, nameServerPort: UInt16 = 0) -> [SRVRecord] {
        var text = [CChar](repeating: 0, count: 65_536)
        let length = cplatform_service_records(name, nameServerPort, &text, Int32(text.count))
        guard length > 0 else { return [] }
        let lines = String(decoding: text[..<Int(length)].map { UInt8(bitPattern: $0) }, as: UTF8.self).split(
            separator: "\n")
        let records = lines.compactMap { line -> SRVRecord? in
            let words = line.split(separator: " ")
            guard words.count == 3, let priority = Int(words[0]), let port = Int(words[1]) else { return nil }
            return SRVRecord(priority: priority, host: String(words[2]), port: port)
        }
        return records.sorted { ($0.priority, $0.host, $0.port) < ($1.priority, $1.host, $1.port) }
    }
}
