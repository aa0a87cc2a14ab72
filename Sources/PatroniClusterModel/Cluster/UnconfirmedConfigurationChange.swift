// A change to the dynamic configuration that is rolled back unless it is confirmed in time.

import PatroniSupport

/// A change to the dynamic configuration that is waiting for confirmation. This record is stored inside the `config`
/// key, so that it is written atomically with the changed settings. Members that run Patroni ignore the record.
package struct UnconfirmedConfigurationChange: Sendable, Hashable {
    package static let key = "unconfirmed_change"

    /// The change to one setting. A nil value means that the setting is absent.
    package struct SettingChange: Sendable, Hashable {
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

    package var confirmationDeadline: WallTime
    package var settingChanges: [SettingChange]

    package init(from old: JSONObject, to new: JSONObject, confirmationDeadline: WallTime) {
        self.confirmationDeadline = confirmationDeadline
        settingChanges = Self.difference(.object(old), .object(new), at: [])
    }

    /// Returns the individual settings that differ between `old` and `new`. Recording each setting separately lets a
    /// rollback preserve later changes to other settings.
    private static func difference(_ old: JSON?, _ new: JSON?, at path: [String]) -> [SettingChange] {
        if old == new { return [] }
        guard old.isComparedKeyByKey, new.isComparedKeyByKey else {
            return [SettingChange(path: path, before: old, after: new)]
        }
        let (before, after) = (old?.object ?? [:], new?.object ?? [:])
        let keys = before.keys + after.keys.filter { before[$0] == nil }
        return keys.flatMap { difference(before[$0], after[$0], at: path + [$0]) }
    }
}

extension JSON? {
    /// Whether the value is compared key by key instead of as a whole. True for a non-empty JSON object and for a
    /// missing value. False for an empty object and all other values.
    fileprivate var isComparedKeyByKey: Bool {
        guard let self else { return true }
        return self.object?.isEmpty == false
    }
}

// MARK: Storage

extension UnconfirmedConfigurationChange {
    /// Returns nil if the configuration has no pending change or the entry is malformed.
    package init?(in values: JSONObject) {
        guard let json = values[Self.key], let until = json["until"]?.wallTime,
            let parts = json["changes"]?.array
        else { return nil }
        self.confirmationDeadline = until
        self.settingChanges = parts.compactMap { part in
            let path = (part["name"]?.array ?? []).compactMap(\.string)
            return path.isEmpty ? nil : SettingChange(path: path, before: part["from"], after: part["to"])
        }
    }

    /// Returns `values` with this pending change added.
    package func added(to values: JSONObject) -> JSONObject {
        var values = values
        let changes = settingChanges.map { part -> JSON in
            var json: JSONObject = ["name": .array(part.path.map(JSON.string))]
            json["from"] = part.before
            json["to"] = part.after
            return .object(json)
        }
        values[Self.key] = ["until": .string(confirmationDeadline.iso8601()), "changes": .array(changes)]
        return values
    }

    /// Returns `values` without the pending change, which makes the change permanent.
    package static func removingRollbackRecord(from values: JSONObject) -> JSONObject {
        var values = values
        values[key] = nil
        return values
    }
}

extension [UnconfirmedConfigurationChange.SettingChange] {
    package var names: String { map(\.name).joined(separator: ", ") }
}

// MARK: Rollback

extension UnconfirmedConfigurationChange {
    package struct Rollback: Sendable, Hashable {
        package var restoredConfiguration: JSONObject
        package var revertedChanges: [SettingChange] = []
        /// The settings that were not rolled back, because they were changed again after the unconfirmed change.
        package var supersededChanges: [SettingChange] = []

        /// A summary for the agent's log and for the operator who made the change.
        package var summaryMessage: String {
            let stays =
                supersededChanges.isEmpty
                ? ""
                : "; settings that were changed again later were not rolled back: \(supersededChanges.names)"
            return revertedChanges.isEmpty
                ? "a configuration change was not confirmed in time, but there was nothing to roll back\(stays)"
                : "rolled back a configuration change that was not confirmed in time: \(revertedChanges.names)\(stays)"
        }
    }

    package func rollback(appliedTo current: JSONObject) -> Rollback {
        var result = Rollback(restoredConfiguration: Self.removingRollbackRecord(from: current))
        for part in settingChanges {
            let currentValue = current.value(at: part.path[...])
            if currentValue == part.after {
                result.restoredConfiguration.set(part.before, at: part.path[...])
                result.revertedChanges.append(part)
            } else if currentValue != part.before {
                result.supersededChanges.append(part)
            }
        }
        return result
    }

    package enum Step: Sendable, Hashable {
        case noPendingChange
        /// The change can still be confirmed.
        case waitForConfirmation(Duration)
        case rollBack(Rollback)
    }

    /// How long the other members wait after the confirmation deadline before they roll back a change. The leader rolls
    /// it back at the deadline.
    package static func replicaRollbackDelay(loopWait: Duration) -> Duration { loopWait * 2 + .seconds(5) }

    /// Returns whether to wait for confirmation of a pending configuration change or to roll it back. The leader rolls
    /// back at the deadline. Other members roll back after an extra delay, in case there is no leader or the leader
    /// runs Patroni. The rollback uses compare-and-swap, so it never runs twice or overwrites a newer change.
    package static func nextStep(for values: JSONObject, at now: WallTime, isLeader: Bool, loopWait: Duration) -> Step {
        guard let change = UnconfirmedConfigurationChange(in: values) else { return .noPendingChange }
        let delay = isLeader ? .zero : Self.replicaRollbackDelay(loopWait: loopWait)
        let remaining = (change.confirmationDeadline + delay) - now
        return remaining > .zero ? .waitForConfirmation(remaining) : .rollBack(change.rollback(appliedTo: values))
    }
}
