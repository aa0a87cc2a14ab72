// The versions of this program: the one that it stands in for, and its own.

package enum PatroniVersion {
    /// The Patroni release whose behaviour, keys and JSON this program keeps; what members publish and tools compare.
    package static let text = "4.1.5"
}

/// What this program is besides: `patroni-swift 4.1.5+634, commit 014787d`.
package struct ProgramVersion: Sendable, Hashable, CustomStringConvertible {
    package static let name = "patroni-swift"

    /// As the packages have it: Patroni's version and how many commits there were.
    package let number: String
    /// Nil when the build wasn't told.
    package let commit: String?

    /// `build`: `634.014787d`, or nothing.
    package init(build: String) {
        let parts = build.split(separator: ".")
        number = PatroniVersion.text + (parts.first.map { "+\($0)" } ?? "")
        commit = parts.count > 1 ? String(parts[1]) : nil
    }

    package var description: String { "\(Self.name) \(number)" + (commit.map { ", commit \($0)" } ?? "") }

    package var json: JSON {
        var fields: JSONObject = ["name": .string(Self.name), "version": .string(number)]
        if let commit { fields["commit"] = .string(commit) }
        return .object(fields)
    }

    /// As another member tells it; nil when that is Patroni itself.
    package init?(_ json: JSON?) {
        guard json?["name"]?.string == Self.name, let number = json?["version"]?.string else { return nil }
        self.number = number
        commit = json?["commit"]?.string
    }
}
