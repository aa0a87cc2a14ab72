// The Patroni version that patroni-swift is compatible with, and its own version.

package enum PatroniVersion {
    /// The Patroni release whose behaviour, keys and JSON patroni-swift reproduces. Members publish this version, and
    /// tools compare it.
    package static let text = "4.1.6"
}

/// The version of patroni-swift itself, such as `patroni-swift 1.0.0+20270101120000, commit 014787d`.
package struct ProgramVersion: Sendable, Hashable, CustomStringConvertible {
    package static let name = "patroni-swift"
    private static let release = "1.1.0"

    /// The package version, which is the release followed by the build number from `scripts/build-id`.
    package let number: String
    /// The commit hash, or nil if the build did not provide one.
    package let commit: String?

    /// Parses a build identifier such as `20270101120000.014787d`, which can be empty.
    package init(build: String) {
        let parts = build.split(separator: ".")
        number = Self.release + (parts.first.map { "+\($0)" } ?? "")
        commit = parts.count > 1 ? String(parts[1]) : nil
    }

    package var description: String { "\(Self.name) \(number)" + (commit.map { ", commit \($0)" } ?? "") }

    package var json: JSON {
        var fields: JSONObject = ["name": .string(Self.name), "version": .string(number)]
        if let commit { fields["commit"] = .string(commit) }
        return .object(fields)
    }

    /// Parses the version that another member reports. Returns nil if that member runs Patroni.
    package init?(_ json: JSON?) {
        guard json?["name"]?.string == Self.name, let number = json?["version"]?.string else { return nil }
        self.number = number
        commit = json?["commit"]?.string
    }
}
