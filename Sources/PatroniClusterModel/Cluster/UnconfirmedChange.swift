// A change of the shared configuration that is undone unless it is confirmed: what is stored about it, and when it is undone.

import PatroniSupport

/// Stands inside the `config` key, beside what it has changed: both are written at once, in every store. Patroni's members pass
/// over names that they don't know.
package struct UnconfirmedChange: Sendable, Hashable {
    package static let key = "unconfirmed_change"

    /// One value of the configuration; nil: there was none.
    package struct Part: Sendable, Hashable {
        package var path: [String]
        package var before: JSON?
        package var after: JSON?

        package init(path: [String], before: JSON?, after: JSON?) {
            self.path = path
            self.before = before
            self.after = after
        }

        package var name: String { path.joined(separator: ".") }
    }

    package var until: WallTime
    package var parts: [Part]

    package init(from old: JSONObject, to new: JSONObject, until: WallTime) {
        self.until = until
        parts = Self.difference(.object(old), .object(new), at: [])
    }

    /// Compares single values, so that later changes beside them survive the undoing.
    private static func difference(_ old: JSON?, _ new: JSON?, at path: [String]) -> [Part] {
        if old == new { return [] }
        guard old.isTable, new.isTable else { return [Part(path: path, before: old, after: new)] }
        let (before, after) = (old?.object ?? [:], new?.object ?? [:])
        let keys = before.keys + after.keys.filter { before[$0] == nil }
        return keys.flatMap { difference(before[$0], after[$0], at: path + [$0]) }
    }
}

extension JSON? {
    /// An empty table is a value of its own; a missing value may become a table.
    fileprivate var isTable: Bool {
        guard let self else { return true }
        return self.object?.isEmpty == false
    }
}

// MARK: in the store

extension UnconfirmedChange {
    /// Nil when there is none, or none that can be read.
    package init?(in values: JSONObject) {
        guard let json = values[Self.key], let until = json["until"]?.wallTime,
            let parts = json["changes"]?.array
        else { return nil }
        self.until = until
        self.parts = parts.compactMap { part in
            let path = (part["name"]?.array ?? []).compactMap(\.string)
            return path.isEmpty ? nil : Part(path: path, before: part["from"], after: part["to"])
        }
    }

    /// `values` with this beside them.
    package func added(to values: JSONObject) -> JSONObject {
        var values = values
        let changes = parts.map { part -> JSON in
            var json: JSONObject = ["name": .array(part.path.map(JSON.string))]
            json["from"] = part.before
            json["to"] = part.after
            return .object(json)
        }
        values[Self.key] = ["until": .string(until.iso8601()), "changes": .array(changes)]
        return values
    }

    /// The change counts for good.
    package static func confirmed(in values: JSONObject) -> JSONObject {
        var values = values
        values[key] = nil
        return values
    }
}

extension [UnconfirmedChange.Part] {
    package var names: String { map(\.name).joined(separator: ", ") }
}

// MARK: the way back

extension UnconfirmedChange {
    package struct Undoing: Sendable, Hashable {
        package var values: JSONObject
        package var undone: [Part] = []
        /// Values that were changed again since: the newer ones stay.
        package var kept: [Part] = []

        /// For the agent's log and for the operator who made the change.
        package var report: String {
            let stays = kept.isEmpty ? "" : "; changed again since, so left as it is: \(kept.names)"
            return undone.isEmpty
                ? "nobody confirmed a change of the configuration, and nothing of it was left to undo\(stays)"
                : "nobody confirmed a change of the configuration, the old values are back: \(undone.names)\(stays)"
        }
    }

    package func undo(in current: JSONObject) -> Undoing {
        var result = Undoing(values: Self.confirmed(in: current))
        for part in parts {
            let now = current.value(at: part.path[...])
            if now == part.after {
                result.values.set(part.before, at: part.path[...])
                result.undone.append(part)
            } else if now != part.before {
                result.kept.append(part)
            }
        }
        return result
    }

    package enum Step: Sendable, Hashable {
        case nothing
        /// The change may still be confirmed.
        case wait(Duration)
        case undo(Undoing)
    }

    /// How much later than the leader the other members undo a change.
    package static func patience(loopWait: Duration) -> Duration { loopWait * 2 + .seconds(5) }

    /// What a member has to do about `values` of the store. The leader undoes the change when the time is over. The others do it
    /// a while later: the change may be what keeps every member from leading, and a leader that runs Patroni never undoes it. The
    /// write names the version that this was decided on, so that no change is undone twice, and no newer one is overwritten.
    package static func step(_ values: JSONObject, at now: WallTime, leads: Bool, loopWait: Duration) -> Step {
        guard let change = UnconfirmedChange(in: values) else { return .nothing }
        let patience = leads ? .zero : Self.patience(loopWait: loopWait)
        let left = (change.until + patience) - now
        return left > .zero ? .wait(left) : .undo(change.undo(in: values))
    }
}
