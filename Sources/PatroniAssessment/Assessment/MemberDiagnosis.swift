// The parsed response of a member to `GET /why`.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

/// Times are on the member's clock. A field that an older release lacks is nil or empty.
package struct MemberDiagnosis: Sendable {
    enum RejoinStep: String { case rewind, recovery }

    /// One member in the report about an election.
    struct Candidate: Sendable {
        var name: MemberName
        /// The value of ``PromotionObstacle/code``, or nil if the member is eligible.
        var obstacleCode: String?
        var text: String
    }

    /// Nil for a release that runs no checks.
    package let health: MemberHealth?
    package let problem: ReportedMemberProblem?
    package let lastFailure: FailedJobReport?
    package let sealedFailoverObstacle: String?
    /// The missing members that have not shut down cleanly.
    package let failedMembers: [MemberName]
    let missingMembers: [MemberName]
    /// The data or WAL directory, if its volume is full.
    let directoryOnFullVolume: String?
    /// `recovery_min_apply_delay`, if replay is delayed.
    let applyDelay: String?
    let rejoinStep: RejoinStep?
    let stateSince: WallTime?
    let cloneFailure: String?
    let rebuildMethod: String?
    let dcsWriteError: String?
    /// Nil while the cluster has a leader.
    let election: [Candidate]?
    let capabilities: HandoverCapabilities
    let backup: BackupReport?
    let etcd: EtcdReport?
    let virtualIP: VirtualIPReport?

    package init(page: JSON) {
        func names(_ key: String) -> [MemberName] {
            (page[key]?.array ?? []).compactMap(\.string).map { MemberName($0) }
        }
        (health, problem) = (MemberHealth(page: page), ReportedMemberProblem(page: page))
        lastFailure = FailedJobReport(json: page["last_failure"])
        sealedFailoverObstacle = page["sealed_failover"]?["obstacle"]?.string
        (failedMembers, missingMembers) = (names("failed_members"), names("missing_members"))
        (directoryOnFullVolume, applyDelay) = (page["full_volume"]?.string, page["apply_delay"]?.string)
        rejoinStep = page["rejoining"]?.string.map { RejoinStep(rawValue: $0) ?? .recovery }
        stateSince = page["state_since"]?.wallTime
        (cloneFailure, rebuildMethod) = (page["clone_failure"]?.string, page["rebuild_method"]?.string)
        dcsWriteError = page["dcs_write_error"]?.string
        election = page["nobody_leads"]?["members"]?.array?.compactMap { row in
            guard let name = row["name"]?.string, let text = row["text"]?.string else { return nil }
            return Candidate(name: MemberName(name), obstacleCode: row["obstacle"]?.string, text: text)
        }
        capabilities = HandoverCapabilities(why: page)
        (backup, etcd) = (BackupReport(json: page["backup"]), EtcdReport(page["etcd"]))
        virtualIP = VirtualIPReport(page["virtual_ip"])
    }
}
