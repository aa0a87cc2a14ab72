// The names that are allowed in each section, and the one that a misspelt name probably means.

import PatroniSupport

/// The names in a configuration's sections. A section that is not listed has free names, as PostgreSQL's parameters,
/// tags and slots do.
struct KnownNames: Sendable {
    /// The allowed names of each section; the root is the empty text.
    private let sections: [String: Set<String>]

    init(_ paths: [String]) {
        var sections: [String: Set<String>] = [:]
        for path in paths {
            var section = ""
            for name in path.split(separator: ".").map(String.init) {
                sections[section, default: []].insert(name)
                section += section.isEmpty ? name : "." + name
            }
        }
        self.sections = sections
    }

    struct Stranger: Sendable, Hashable {
        /// Dotted, from the root.
        var path: String
        /// The name that was probably meant, in the same section.
        var nearest: String?
    }

    /// All unknown names, outermost only. `methods` are methods to fill a data directory that the configuration refers
    /// to: their sections have free names.
    func strangers(in table: JSONObject, methods: Set<String>, at section: String = "") -> [Stranger] {
        guard let names = sections[section] else { return [] }
        return table.pairs.flatMap { name, value -> [Stranger] in
            let path = section.isEmpty ? name : "\(section).\(name)"
            if names.contains(name) {
                return value.object.map { strangers(in: $0, methods: methods, at: path) } ?? []
            }
            // Names for YAML anchors that other parts of the file refer to.
            if name.hasPrefix("x-") || name.hasPrefix("_") || name.hasPrefix(".") { return [] }
            let isMethod = methods.contains(name) || value.object?["command"] != nil
            if isMethod, ["postgresql", "bootstrap"].contains(section) { return [] }
            return [Stranger(path: path, nearest: Self.nearest(to: name, among: names))]
        }
    }

    /// The name with the fewest differences, if they are few enough for a typing error.
    static func nearest(to name: String, among names: some Sequence<String>, slips: Int? = nil) -> String? {
        let slips = slips ?? 1 + name.count / 5
        let distances = names.map { (name: $0, distance: distance(Array(name), Array($0))) }
        return distances.filter { $0.distance <= slips }.min { ($0.distance, $0.name) < ($1.distance, $1.name) }?.name
    }

    /// The number of letters to add, remove, change or swap with their neighbour.
    private static func distance(_ left: [Character], _ right: [Character]) -> Int {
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
