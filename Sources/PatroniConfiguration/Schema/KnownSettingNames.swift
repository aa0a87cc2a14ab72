// Finds unknown keys in a configuration and suggests corrections for misspelled ones.

import PatroniSupport

/// The valid keys of each configuration section. A section that is not listed accepts any key, as PostgreSQL
/// parameters, tags and slots do.
struct KnownSettingNames: Sendable {
    /// The valid keys by section path. The path of the root is the empty string.
    private let keysBySectionPath: [String: Set<String>]

    init(_ paths: [String]) {
        var sections: [String: Set<String>] = [:]
        for path in paths {
            var section = ""
            for name in path.split(separator: ".").map(String.init) {
                sections[section, default: []].insert(name)
                section += section.isEmpty ? name : "." + name
            }
        }
        self.keysBySectionPath = sections
    }

    struct UnknownName: Sendable, Hashable {
        /// The dotted path from the root.
        var path: String
        /// The most similar valid name in the same section.
        var mostSimilarValidName: String?
    }

    /// Returns the unknown keys in `table`, without descending into unknown sections. `methods` lists the replica
    /// creation and bootstrap methods in use. The section of such a method accepts any key.
    func unknownNames(in table: JSONObject, methods: Set<String>, at section: String = "") -> [UnknownName] {
        guard let names = keysBySectionPath[section] else { return [] }
        return table.pairs.flatMap { name, value -> [UnknownName] in
            let path = section.isEmpty ? name : "\(section).\(name)"
            if names.contains(name) {
                return value.object.map { unknownNames(in: $0, methods: methods, at: path) } ?? []
            }
            // Ignore keys that only define YAML anchors.
            if name.hasPrefix("x-") || name.hasPrefix("_") || name.hasPrefix(".") { return [] }
            let isMethod = methods.contains(name) || value.object?["command"] != nil
            if isMethod, ["postgresql", "bootstrap"].contains(section) { return [] }
            return [UnknownName(path: path, mostSimilarValidName: Self.mostSimilar(to: name, among: names))]
        }
    }

    /// Returns the name with the smallest edit distance, if that distance is small enough for a typo.
    static func mostSimilar(to name: String, among names: some Sequence<String>, maximumDistance: Int? = nil) -> String?
    {
        let slips = maximumDistance ?? 1 + name.count / 5
        let distances = names.map { (name: $0, distance: editDistance(Array(name), Array($0))) }
        return distances.filter { $0.distance <= slips }.min { ($0.distance, $0.name) < ($1.distance, $1.name) }?.name
    }

    /// Returns the edit distance, counting insertions, deletions, substitutions and swaps of adjacent characters.
    private static func editDistance(_ left: [Character], _ right: [Character]) -> Int {
        var beforeLast: [Int] = []
        var last = Array(0...right.count)
        for row in 1..<(left.count + 1) {
            var current = [row]
            for column in 1..<(right.count + 1) {
                let isSame = left[row - 1] == right[column - 1]
                var least = min(last[column] + 1, current[column - 1] + 1, last[column - 1] + (isSame ? 0 : 1))
                if row > 1, column > 1, left[row - 1] == right[column - 2], left[row - 2] == right[column - 1] {
                    least = min(least, beforeLast[column - 2] + 1)
                }
                current.append(least)
            }
            (beforeLast, last) = (last, current)
        }
        return last[right.count]
    }
}
