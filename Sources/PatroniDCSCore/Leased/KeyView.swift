// The local copy of a cluster's keys, kept up to date by a watch (DCS-103). Pure: it also says when the copy may be used.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

/// Keys at one revision. Events are applied in the order of revisions; those that a direct read has shown are skipped.
package struct KeyView: Sendable {
    package private(set) var keys: [String: StoredKey] = [:]
    /// All changes up to this revision are in ``keys``; nil before the first read.
    package private(set) var revision: Int64?
    /// The latest revision that our own writes and reads have shown: an older copy is not used.
    package private(set) var minimum: Int64 = 0
    /// The copy was complete at this moment; nil when no watch runs, or when nothing was read since it began. Events don't
    /// move it: a machine that stood still finds old ones waiting.
    package private(set) var confirmedAt: Moment?

    package init() {}

    /// Is the copy as good as a read? It is when the stream lives, a server has confirmed the copy a short while ago, and no
    /// known write is missing.
    package func isFresh(_ now: Moment, within age: Duration) -> Bool {
        guard let confirmedAt, let revision else { return false }
        return now - confirmedAt <= age && revision >= minimum
    }

    package var lacksOwnWrites: Bool { (revision ?? 0) < minimum }

    /// A write of ours happened at `revision`.
    package mutating func expect(_ revision: Int64) { minimum = max(minimum, revision) }

    /// Takes over what a read showed, with the news in it. `isNewest`: the majority answered, which counts even if the copy
    /// had a higher revision (the cluster was rebuilt).
    package mutating func replace(_ read: [String: StoredKey], at revision: Int64, isNewest: Bool) -> [StoreChange] {
        if let own = self.revision, revision < own, !isNewest { return [] }
        let news = self.revision == nil ? [] : StoreChange.between(keys, read)
        keys = read
        self.revision = revision
        minimum = isNewest ? revision : max(minimum, revision)
        return news
    }

    /// A server that was asked at `moment` had nothing that is missing in the copy.
    package mutating func confirm(_ moment: Moment) { confirmedAt = max(confirmedAt ?? moment, moment) }

    /// None of our keys has changed up to `revision`: everything since was about other keys.
    package mutating func advance(to revision: Int64) {
        guard let own = self.revision else { return }
        self.revision = max(own, revision)
    }

    /// A stream continues exactly where the last one broke off: nothing is missing, but nothing is confirmed yet.
    package mutating func resume() { if revision != nil { confirmedAt = confirmedAt ?? Moment(nanoseconds: 0) } }

    /// The stream ended, or may have.
    package mutating func doubt() { confirmedAt = nil }

    /// Forgets everything: the servers no longer have the history that the stream needs.
    package mutating func forget() {
        revision = nil
        confirmedAt = nil
    }

    /// Applies the events of one message. An event has a key's new state, or nil when the key was deleted.
    package mutating func apply(_ events: [KeyEvent]) -> [StoreChange] {
        guard let base = revision else { return [] }
        var news: [StoreChange] = []
        var latest = base
        for event in events where event.revision > base {
            let before = keys[event.key]?.value
            keys[event.key] = event.stored
            latest = max(latest, event.revision)
            if let change = StoreChange(key: event.key, before: before, after: event.stored?.value) {
                news.append(change)
            }
        }
        revision = latest
        return news
    }
}
