// The continuous check that no other agent uses this member's name.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// How long `GET /why` reports another agent after it was last seen.
    private static let duplicateReportLifetime: Duration = .seconds(3600)

    /// Runs in every cycle, after the DCS and PostgreSQL have been read.
    func checkForDuplicates() {
        storeSight.duplicates.recordFirstStatus(look.status)
        guard let cluster else { return }
        meet(cluster)
        let before = storeSight.duplicates.report
        let claimsLock = lease.isValid(at: now) || lease.race != nil
        storeSight.duplicates.observe(cluster, me: me, claimsLock: claimsLock, at: now, ttl: settings.ttl)
        if let report = storeSight.duplicates.report, report != before { log.error("\(report.text(me))") }
        // The lock has the name of the original too, so it must not be released when this agent exits.
        if storeSight.duplicates.conflict == .duplicate { giveLeaseUp() }
    }

    var duplicateWarning: String? {
        storeSight.duplicates.report.flatMap { now - $0.at < Self.duplicateReportLifetime ? $0.text(me) : nil }
    }

    /// Writes the member key, unless it belongs to another agent.
    func publish(_ member: Member, by deadline: Moment) async -> WriteOutcome {
        guard let value = storeSight.duplicates.publication(of: member, over: cluster?.member(me)) else {
            return .conflict
        }
        let outcome = await parts.store.publishMember(value.json, by: deadline)
        if outcome.isWritten { storeSight.duplicates.recordWrite() }
        return outcome
    }
}
