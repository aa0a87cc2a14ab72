// Warns before a switchover that would lose a failover slot or the virtual IP.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport

/// These are warnings and not errors, because scripts expect Patroni's conditions for a switchover.
enum CandidateWarnings {
    private static let requestTimeout: Duration = .seconds(2)

    /// Returns the warnings for each of `candidates`. The result is empty if the leader does not respond.
    static func fetch(for candidates: [Member], leader: Member, _ session: ControlSession) async -> [String] {
        let current = HandoverCapabilities(why: await session.fetchJSON("why", from: leader, within: requestTimeout))
        if current.isEmpty { return [] }
        let responses = await candidates.queryAll { await session.fetchJSON("why", from: $0, within: requestTimeout) }
        return candidates.map(\.name).flatMap { name in
            warnings(for: name, HandoverCapabilities(why: responses[name].flatMap(\.self)), leader: current)
        }
    }

    static func warnings(for name: MemberName, _ candidate: HandoverCapabilities, leader: HandoverCapabilities)
        -> [String]
    {
        var warnings: [String] = []
        if case let slots = candidate.missingFailoverSlots(of: leader), !slots.isEmpty {
            warnings.append(
                """
                WARNING: "\(name)" does not report a usable copy of these failover slots, so its promotion would lose \
                them: \(slots.listText)
                HINT: Start their consumers and wait until the slots are synchronized, or choose another candidate.
                """)
        }
        if !candidate.canServeVirtualIP(of: leader) {
            warnings.append(
                """
                WARNING: "\(name)" does not report that it can serve the virtual IP, so clients could not connect to \
                that address after its promotion.
                HINT: Run "patronictl why" to find the cause, or choose another candidate.
                """)
        }
        return warnings
    }
}
