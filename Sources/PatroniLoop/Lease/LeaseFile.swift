// Saves the lease in the data directory, so that the next agent process can continue it during a DCS outage.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class LeaseFile {
    /// The content of the file.
    private var savedLease: PersistedLease?
    /// The lease that was current when `ttl` was lowered. It must not be saved, because the next renewal can shorten
    /// it.
    private var leaseExcludedFromFile = Lease.none
    private var isSaving = false

    private let config: ActiveConfiguration
    private let postgres: PostgresStateCache
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let failsafe: FailsafeMembership
    private let takeoverLists: TakeoverLists
    private let host: any AgentHost
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, postgres: PostgresStateCache, jobs: JobStatus, lease: LeaseStatus,
        failsafe: FailsafeMembership, takeoverLists: TakeoverLists, host: any AgentHost, time: any TimeSource
    ) {
        self.config = config
        self.postgres = postgres
        self.jobs = jobs
        self.lease = lease
        self.failsafe = failsafe
        self.takeoverLists = takeoverLists
        self.host = host
        self.time = time
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Returns the lease of the previous agent process, unless it has expired.
    func load() async -> PersistedLease? {
        savedLease = await host.loadLease(of: me, in: config.local.postgres.dataDirectory)
        return savedLease.flatMap { now < $0.until ? $0 : nil }
    }

    /// Keeps the current lease out of the lease file until a renewal replaces that lease.
    func excludeCurrentLeaseFromFile() { leaseExcludedFromFile = lease.current.currentLease }

    /// Updates the file without making the caller wait for the disk.
    func saveInBackground(isolation: isolated any Actor = #isolation) {
        guard desiredContent != savedLease else { return }
        Task {
            _ = isolation
            await save()
        }
    }

    /// Writes the lease file. Returns false if the file could be neither written nor removed, in which case it might
    /// show a longer lease than this member has.
    @discardableResult
    func save() async -> Bool {
        while isSaving { await time.sleep(until: now + .milliseconds(5)) }
        isSaving = true
        defer { isSaving = false }
        let content = desiredContent
        if content == savedLease { return true }
        let directory = config.local.postgres.dataDirectory
        // If the write fails, try to remove the file instead, which works even on a full disk.
        let attempts: [PersistedLease?] = content == nil ? [nil] : [content, nil]
        for attempt in attempts {
            if await host.save(attempt, in: directory, by: now + .seconds(1), time: time) {
                savedLease = attempt
                return true
            }
        }
        return false
    }

    /// The content that the lease file should have, or nil if the next agent process must not continue the lease. It is
    /// always nil with sealed failover, because a standby can take over before the lease expires.
    private var desiredContent: PersistedLease? {
        guard let expiry = lease.expiry, lease.current.currentLease != leaseExcludedFromFile,
            case .initialized = postgres.latest.directory,
            !jobs.isRewritingDataDirectory, settings.takeoverListKey == nil,
            !takeoverLists.writeDeadlines.isEarlyTakeoverPossible
        else { return nil }
        return PersistedLease(member: me, until: expiry, failsafePeers: failsafe.membersRequiredToConsent)
    }
}
