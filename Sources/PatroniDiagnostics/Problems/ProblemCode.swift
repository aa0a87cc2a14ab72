// The catalogue of problems. docs/problems.md is generated from it.

/// A raw value is part of the public interface, and must never change its meaning.
package enum ProblemCode: String, Sendable, CaseIterable {
    case splitBrain = "split-brain"
    case noLeader = "no-leader"
    case leaderUnreachable = "leader-unreachable"
    case leaderDown = "leader-down"
    case promotionInProgress = "promotion-in-progress"
    case connectionsRefused = "connections-refused"
    case readOnly = "read-only"
    case commitsBlocked = "commits-blocked"
    case standbyClusterNotReceiving = "standby-cluster-not-receiving"
    case operationBlocksWrites = "operation-blocks-writes"
    case dcsUnreachable = "dcs-unreachable"
    case diskFull = "disk-full"

    case clusterUnreachable = "cluster-unreachable"
    case agentLoginRefused = "agent-login-refused"
    case checkFailed = "check-failed"

    case memberUnreachable = "member-unreachable"
    case memberMissing = "member-missing"
    case memberWithoutDCS = "member-without-dcs"
    case nodeNotReady = "node-not-ready"
    case replicaDown = "replica-down"
    case replicaStarting = "replica-starting"
    case replicaRebuilding = "replica-rebuilding"
    case cloneFailed = "clone-failed"
    case needsReinit = "needs-reinit"
    case notStreaming = "not-streaming"
    case replicationStalled = "replication-stalled"
    case replicationLag = "replication-lag"
    case replayStalled = "replay-stalled"
    case outdatedTimeline = "outdated-timeline"
    case delayedCandidate = "delayed-candidate"
    case watchdogUnusable = "watchdog-unusable"
    case noFailoverCandidate = "no-failover-candidate"
    case commitsNotSynchronous = "commits-not-synchronous"
    case sitePolicy = "site-policy"
    case maintenanceMode = "maintenance-mode"
    case operationInProgress = "operation-in-progress"
    case unreadableKey = "unreadable-key"
    case diskFilling = "disk-filling"
    case directoryNotWritable = "directory-not-writable"
    case archivingFails = "archiving-fails"
    case timelineGap = "timeline-gap"
    case backup
    case slotUnusable = "slot-unusable"
    case slotAbandoned = "slot-abandoned"
    case invalidConfigurationFile = "invalid-configuration-file"
    case invalidParameter = "invalid-parameter"
    case collationMismatch = "collation-mismatch"
    case processSuspended = "process-suspended"
    case sessionsBlocked = "sessions-blocked"
    case serverError = "server-error"
    case serverCertificate = "server-certificate"
    case wraparound
    case dcsWriteFails = "dcs-write-fails"
    case dcsFilling = "dcs-filling"
    case etcd
    case virtualIP = "virtual-ip"
    case pooler
    case other

    case clientsRejected = "clients-rejected"
    case statementsFail = "statements-fail"
    case unsafeSetting = "unsafe-setting"
    case pendingRestart = "pending-restart"
    case limitBelowUpstream = "limit-below-upstream"
}

extension ProblemCode {
    package enum Severity: String, Sendable {
        /// Writes fail, or are about to.
        case critical
        /// A check could not run, so the state is not known.
        case unknown
        case warning
        /// Harmless to the cluster, or possibly intended.
        case info
    }

    package struct Entry: Sendable {
        package let severity: Severity
        package let meaning: String
        /// The page of the manual, relative to `docs`.
        package let manual: String

        fileprivate init(_ severity: Severity, _ meaning: String, _ manual: String) {
            (self.severity, self.meaning, self.manual) = (severity, meaning, manual)
        }
    }

    private static let availability = "troubleshooting.md#availability"
    private static let startup = "troubleshooting.md#startup-and-connections"
    private static let replication = "troubleshooting.md#replication"

    package var entry: Entry {
        switch self {
        case .splitBrain: Entry(.critical, "Several members accept writes.", "operations.md#maintenance-mode")
        case .noLeader: Entry(.critical, "No member holds the leader lock.", "runbooks/no-leader.md")
        case .leaderUnreachable: Entry(.critical, "The leader's agent does not respond.", Self.availability)
        case .leaderDown: Entry(.critical, "PostgreSQL is not running on the leader.", Self.startup)
        case .promotionInProgress:
            Entry(.critical, "The leader is still a replica.", "split-brain.md#pending-promotions")
        case .connectionsRefused: Entry(.critical, "The primary rejects new clients, or hangs.", Self.startup)
        case .readOnly: Entry(.critical, "A setting makes new sessions read-only.", "changing-settings.md")
        case .commitsBlocked: Entry(.critical, "No synchronous standby confirms commits.", Self.availability)
        case .standbyClusterNotReceiving: Entry(.critical, "The standby leader receives no WAL.", Self.replication)
        case .operationBlocksWrites: Entry(.critical, "A restore or upgrade blocks writes.", "cluster-operations.md")
        case .dcsUnreachable:
            Entry(.critical, "The leader or the reporting member cannot reach the DCS.", "runbooks/etcd-quorum.md")
        case .diskFull: Entry(.critical, "A volume has no space or no inodes left.", "runbooks/full-disk.md")
        case .clusterUnreachable: Entry(.unknown, "No agent was found, or none responds.", "troubleshooting.md")
        case .agentLoginRefused: Entry(.unknown, "The leader's agent cannot log in to PostgreSQL.", Self.startup)
        case .checkFailed: Entry(.unknown, "A check could not run.", "problems.md#checks")
        case .memberUnreachable: Entry(.warning, "A replica's agent does not respond.", "node-maintenance.md")
        case .memberMissing: Entry(.warning, "A member is not registered in the DCS.", "node-maintenance.md")
        case .memberWithoutDCS: Entry(.warning, "A replica or this host cannot reach the DCS.", Self.availability)
        case .nodeNotReady: Entry(.warning, "A member's Kubernetes node is not ready.", "kubernetes-operations.md")
        case .replicaDown: Entry(.warning, "PostgreSQL is not running on a replica.", Self.startup)
        case .replicaStarting: Entry(.warning, "A replica is starting, stopping or being rewound.", Self.startup)
        case .replicaRebuilding: Entry(.warning, "A replica is being created or rebuilt.", "rebuilding.md")
        case .cloneFailed: Entry(.warning, "The creation of a replica keeps failing.", "rebuilding.md")
        case .needsReinit: Entry(.warning, "A replica cannot rejoin with its data.", "rebuilding.md")
        case .notStreaming: Entry(.warning, "A replica has no replication connection.", Self.replication)
        case .replicationStalled: Entry(.warning, "A connected replica receives no WAL.", Self.replication)
        case .replicationLag: Entry(.warning, "A replica exceeds `maximum_lag_on_failover`.", Self.replication)
        case .replayStalled: Entry(.warning, "WAL replay is paused, blocked or stuck.", Self.replication)
        case .outdatedTimeline: Entry(.warning, "A replica is on an earlier timeline.", Self.replication)
        case .delayedCandidate: Entry(.warning, "A delayed replica can be promoted.", "delayed-replica.md")
        case .watchdogUnusable: Entry(.warning, "A replica lacks its required watchdog.", "split-brain.md")
        case .noFailoverCandidate: Entry(.warning, "No replica could be promoted.", "runbooks/no-leader.md")
        case .commitsNotSynchronous: Entry(.warning, "`synchronous_commit` skips the standbys.", "replication.md")
        case .sitePolicy: Entry(.warning, "`synchronous_cross_site` is not in effect.", "multi-site.md")
        case .maintenanceMode: Entry(.warning, "Automatic failover is off.", "operations.md#maintenance-mode")
        case .operationInProgress: Entry(.warning, "A restore or upgrade is running.", "cluster-operations.md")
        case .unreadableKey: Entry(.warning, "A DCS key is unreadable.", "cluster-operations.md#unreadable-keys")
        case .diskFilling: Entry(.warning, "A volume is running out of space.", "problems.md#disk-space")
        case .directoryNotWritable: Entry(.warning, "PostgreSQL cannot write to a directory.", Self.startup)
        case .archivingFails: Entry(.warning, "WAL archiving fails or hangs.", "runbooks/full-disk.md")
        case .timelineGap: Entry(.warning, "A streamed WAL archive lacks history files.", "split-brain.md#timelines")
        case .backup: Entry(.warning, "The built-in backups report a problem.", "backups.md")
        case .slotAbandoned:
            Entry(.warning, "A logical slot has no consumer, and retains much WAL.", "operations.md#replication-slots")
        case .slotUnusable: Entry(.warning, "A slot is missing or unusable.", "operations.md#replication-slots")
        case .invalidParameter: Entry(.warning, "A configured value is ignored or adjusted.", "changing-settings.md")
        case .invalidConfigurationFile: Entry(.warning, "A configuration file is invalid.", "changing-settings.md")
        case .collationMismatch:
            Entry(.warning, "The system's sort order might have changed.", "problems.md#collations")
        case .processSuspended: Entry(.warning, "A server process is stopped by a signal.", "problems.md#checks")
        case .sessionsBlocked: Entry(.warning, "A long transaction blocks sessions.", "problems.md#checks")
        case .serverError: Entry(.warning, "Data files or resources cause errors.", "problems.md#checks")
        case .serverCertificate:
            Entry(.warning, "PostgreSQL's TLS files are expiring or unusable.", "problems.md#checks")
        case .wraparound: Entry(.warning, "Transaction IDs are running out.", "problems.md#wraparound")
        case .dcsWriteFails: Entry(.warning, "The DCS responds, but rejects writes.", Self.availability)
        case .dcsFilling: Entry(.warning, "An external etcd is approaching its quota.", "dcs.md#etcd")
        case .etcd: Entry(.warning, "The cluster's etcd or its maintenance has a problem.", "etcd.md")
        case .virtualIP: Entry(.warning, "The virtual IP might not follow the leader.", "virtual-ip.md#troubleshooting")
        case .pooler:
            Entry(.warning, "A PgBouncer is down, or might not follow the leader.", "pgbouncer.md#troubleshooting")
        case .other: Entry(.warning, "An agent reports something else, which is quoted.", "troubleshooting.md#symptoms")
        case .clientsRejected: Entry(.info, "Some clients cannot log in or write.", "problems.md#checks")
        case .statementsFail: Entry(.info, "Reserved. Only older releases report it.", "problems.md#checks")
        case .unsafeSetting: Entry(.info, "A setting disables a protection of the data.", "problems.md#checks")
        case .pendingRestart: Entry(.info, "A changed setting requires a restart.", "changing-settings.md")
        case .limitBelowUpstream: Entry(.info, "A limit is below the remote primary's.", "changing-settings.md")
        }
    }
}

extension ProblemCode {
    package var isWriteFailureOfRunningPrimary: Bool {
        [.connectionsRefused, .readOnly, .commitsBlocked].contains(self)
    }
}
