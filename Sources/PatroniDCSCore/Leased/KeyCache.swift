// The local cache of a cluster's keys, updated by a watch (DCS-103). The cache also tracks whether it is current enough
// to replace a DCS read. Performs no I/O.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

/// A cache of the cluster's keys at one DCS revision. Watch events are applied in revision order, and events already
/// covered by a direct read are skipped.
package struct KeyCache: Sendable {
    package private(set) var keys: [String: StoredKey] = [:]
    /// ``keys`` includes all changes up to this revision. It is nil before the first read.
    package private(set) var revision: Int64?
    /// The highest revision seen in this client's own writes and reads. A cache older than this is not used.
    package private(set) var minimumUsableRevision: Int64 = 0
    /// When a DCS server last confirmed that the cache contains every change. Nil if no watch is running, or if nothing
    /// has been read since the watch started. Watch events do not count as confirmation, because a frozen host receives
    /// old events when it resumes.
    package private(set) var confirmedCompleteAt: Moment?

    package init() {}

    /// Returns whether the cache can be used instead of a DCS read. The watch must be open, a DCS server must have
    /// confirmed the cache within `age`, and the cache must include all of this client's writes.
    package func isFresh(_ now: Moment, within age: Duration) -> Bool {
        guard let confirmedCompleteAt, let revision else { return false }
        return now - confirmedCompleteAt <= age && revision >= minimumUsableRevision
    }

    package var lacksOwnWrites: Bool { (revision ?? 0) < minimumUsableRevision }

    /// Records that this client wrote a key at `revision`.
    package mutating func recordWrite(_ revision: Int64) {
        minimumUsableRevision = max(minimumUsableRevision, revision)
    }

    /// Replaces the cached keys with the result of a read and returns the changes. A result with a lower revision than
    /// the cache is ignored, unless `isNewest` is true. A lower revision from a quorum read means that the DCS cluster
    /// was rebuilt.
    package mutating func replace(_ read: [String: StoredKey], at revision: Int64, isNewest: Bool) -> [DCSChange] {
        if let own = self.revision, revision < own, !isNewest { return [] }
        let changes = self.revision == nil ? [] : DCSChange.between(keys, read)
        keys = read
        self.revision = revision
        minimumUsableRevision = isNewest ? revision : max(minimumUsableRevision, revision)
        return changes
    }

    /// Records that a DCS server confirmed that the cache contained every change up to `moment`.
    package mutating func markConfirmedComplete(at moment: Moment) {
        confirmedCompleteAt = max(confirmedCompleteAt ?? moment, moment)
    }

    /// Advances the cache to `revision` without changing any key. Call this if the revisions in between changed only
    /// keys outside this cluster.
    package mutating func advance(to revision: Int64) {
        guard let own = self.revision else { return }
        self.revision = max(own, revision)
    }

    /// Records that a new watch has resumed without missing any event. The cache can be used again after a DCS server
    /// has confirmed it.
    package mutating func recordWatchResumed() {
        if revision != nil { confirmedCompleteAt = confirmedCompleteAt ?? Moment(nanoseconds: 0) }
    }

    /// Prevents use of the cache until a DCS server confirms it again. Called when the watch stream has ended or might
    /// have ended.
    package mutating func markUnconfirmed() { confirmedCompleteAt = nil }

    /// Invalidates the cache because the DCS servers no longer have the events that the watch needs in order to resume.
    package mutating func invalidate() {
        revision = nil
        confirmedCompleteAt = nil
    }

    /// Applies the events of one message. An event has a key's new state, or nil when the key was deleted.
    package mutating func apply(_ events: [KeyEvent]) -> [DCSChange] {
        guard let base = revision else { return [] }
        var changes: [DCSChange] = []
        var latest = base
        for event in events where event.revision > base {
            let before = keys[event.key]?.value
            keys[event.key] = event.newState
            latest = max(latest, event.revision)
            if let change = DCSChange(key: event.key, before: before, after: event.newState?.value) {
                changes.append(change)
            }
        }
        revision = latest
        return changes
    }
}
