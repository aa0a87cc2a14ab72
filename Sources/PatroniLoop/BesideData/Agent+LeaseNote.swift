// Keeps the lease beside the data for this member's next agent, in case the store is away when that agent starts.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// Nil when the next agent could not go on. Where standbys take over from a silent leader the lease alone proves nothing.
    private var leaseNote: LeaseNote? {
        guard case .held(let until) = lease.claim, lease.claim != notes.doubted, case .holds = look.directory,
            !isDirectoryChanging, settings.takeoverKey == nil,
            !contact.allowance.isExposed
        else { return nil }
        return LeaseNote(member: me, until: until, circle: contact.failsafe.map.circle(of: me))
    }

    /// Writes the note in a task of its own, so that the lease's change doesn't wait for the disk.
    func noteLease() {
        if leaseNote != notes.written { Task { await keepLeaseNote() } }
    }

    /// Returns false when the note on the disk is out of date, and may claim too much.
    @discardableResult
    func keepLeaseNote() async -> Bool {
        while !jobs.begin(.leaseNote) { await parts.time.sleep(until: now + .milliseconds(5)) }
        defer { jobs.end(.leaseNote) }
        let note = leaseNote
        if note == notes.written { return true }
        let directory = local.postgres.dataDirectory
        // On a full disk the file can still be removed.
        let attempts: [LeaseNote?] = note == nil ? [nil] : [note, nil]
        for attempt in attempts {
            if await parts.host.keep(attempt, in: directory, by: now + .seconds(1), time: parts.time) {
                notes.wrote(attempt)
                return true
            }
        }
        return false
    }

    /// The lease of this member's previous agent, if it has not ended.
    func recallLease() async -> LeaseNote? {
        notes.wrote(await parts.host.keptLease(of: me, in: local.postgres.dataDirectory))
        return notes.written.flatMap { now < $0.until ? $0 : nil }
    }

    /// Goes on with the previous agent's lease. Only a primary has something to go on with.
    func inherit(_ note: LeaseNote) {
        let left = note.until - now
        guard look.mayBeWritable, !settings.isPaused, left > .zero,
            let question = lease.askForKey(at: note.until - left, me: me)
        else { return }
        _ = lease.learn(.held(for: left), of: question, ttl: left)
        if let circle = note.circle {
            contact.failsafe.inherit(circle.merging([me: local.restAPI.apiURL]) { $1 })
        }
        log.warning("the agent before this one has led, and nobody else can for \(left.wholeSeconds) s: going on")
    }
}
