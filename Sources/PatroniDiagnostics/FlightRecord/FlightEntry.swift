// One line of the flight record, which is the agent's persistent log of its decisions. Each line describes one change
// on a member.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// One entry of the flight record (the agent's decision log): an event on a member and the time at which it completed.
package struct FlightEntry: Sendable, Hashable, Codable {
    package var at: WallTime
    package var member: MemberName
    package var event: Event

    private enum CodingKeys: String, CodingKey { case at, member, event }

    package enum Event: Sendable, Hashable, Codable {
        /// The agent started. `version` is its software version.
        case agentStarted(version: String)
        /// An HA cycle whose decisions differ from those of the previous one.
        case cycle(CycleRecord)
        /// An operator's request started a job (a long-running operation such as a restart) between two HA cycles. Jobs
        /// that the decision rules start are recorded with their HA cycle instead.
        case jobRequested(Job)
        case jobEnded(Job, JobOutcome, took: Duration)
        /// The member handed over leadership, or the agent exited.
        case shutdown(ShutdownRecord)
        /// This member became the primary, or tried to.
        case promotion(PromotionRecord)
        /// The cluster has no leader. The report lists why each member cannot be promoted.
        case noLeader(ElectionReport)
        /// The fencer terminated PostgreSQL, because the lease expired and the agent had not stopped it.
        case fenced(processes: Int, ago: Duration)
        /// The primary was suspended, because another member might be promoted soon.
        case primarySuspended
        case primaryResumed(after: Duration)
        /// A one-sentence summary of the transactions that were lost when this member's data was discarded.
        case transactionsLost(String)

        private enum CodingKeys: String, CodingKey {
            case agentStarted = "started", cycle = "turn", jobRequested = "requested", jobEnded = "ended", shutdown =
                "letGo", promotion, noLeader = "nobodyLeads",
                fenced, primarySuspended = "held", primaryResumed = "released", transactionsLost = "lost"
        }
        private enum AgentStartedCodingKeys: String, CodingKey { case version }
        private enum JobEndedCodingKeys: String, CodingKey { case _0, _1, took }
        private enum FencedCodingKeys: String, CodingKey { case processes, ago }
        private enum PrimaryResumedCodingKeys: String, CodingKey { case after }
    }

    package init(at: WallTime, member: MemberName, event: Event) {
        self.at = at
        self.member = member
        self.event = event
    }

    package var cycle: CycleRecord? { if case .cycle(let cycle) = event { cycle } else { nil } }
}

// MARK: Serialization

extension FlightEntry {
    /// The format version. It is incremented for changes that older readers cannot ignore.
    static let formatVersion: Int64 = 1

    private static let checksumPrefix = ",\"sum\":\""

    /// Returns the entry as one line of JSON without a line feed. Secrets are redacted, and the last field is a
    /// checksum.
    package func encodedLine() throws -> String {
        var entry = self
        var isLastCurrent = false
        if case .shutdown(var record) = event {
            record.observation = Redaction.redactObservation(record.observation)
            entry.event = .shutdown(record)
        }
        if case .cycle(var cycle) = event {
            cycle.observation = Redaction.redactObservation(cycle.observation)
            // The current cluster state and the last one that had a leader are normally equal and make up most of the
            // line, so store only one of them.
            isLastCurrent = cycle.cluster == cycle.observation.lastClusterWithLeader
            if isLastCurrent { cycle.observation.lastClusterWithLeader = nil }
            entry.event = .cycle(cycle)
        }
        guard case .object(var object) = Redaction.redactJSON(try JSON(encoding: entry)) else { return "" }
        object["format"] = .int(Self.formatVersion)
        if isLastCurrent { object["last_is_current"] = true }
        let text = object.text().dropLast()
        return "\(text)\(Self.checksumPrefix)\(Self.checksum(text))\"}"
    }

    /// Parses a line. The checksum detects any single changed byte.
    package init(line: String) throws(RecordDecodingError) {
        guard let mark = line.ranges(of: Self.checksumPrefix).last else {
            throw RecordDecodingError("missing checksum: the line is truncated or is not a flight record entry")
        }
        let text = line[..<mark.lowerBound]
        guard line[mark.upperBound...] == Self.checksum(text) + "\"}" else {
            throw RecordDecodingError("checksum mismatch: the line is corrupt or was modified")
        }
        let json: JSON
        do throws(JSONError) { json = try JSON.parse(text + "}") } catch {
            throw RecordDecodingError(error.description)
        }
        guard let format = json["format"]?.int, format <= Self.formatVersion else {
            throw RecordDecodingError("unsupported format: the line was written by a newer version")
        }
        self = try json.decoded(FlightEntry.self)
        if json["last_is_current"] == true, case .cycle(var cycle) = event {
            cycle.observation.lastClusterWithLeader = cycle.cluster
            event = .cycle(cycle)
        }
    }

    /// Returns the CRC-32 that zlib computes, as eight hexadecimal digits.
    private static func checksum(_ text: Substring) -> String {
        var remainder = UInt32.max
        for byte in text.utf8 {
            remainder = remainder >> 8 ^ crcTable[Int((remainder ^ UInt32(byte)) & 0xFF)]
        }
        return (~remainder).zeroPadded(8, radix: 16)
    }

    private static let crcTable: [UInt32] = (0..<256).map { index in
        (0..<8).reduce(UInt32(index)) { value, _ in value & 1 == 1 ? 0xEDB8_8320 ^ value >> 1 : value >> 1 }
    }
}
